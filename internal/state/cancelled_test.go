package state

import (
	"testing"

	"skep/api"
)

func TestCancelled(t *testing.T) {
	t.Parallel()
	const text = "Canceled: context canceled"
	stop := func(code StopCode) func(*api.Task) {
		return func(t *api.Task) { SetStopped(t, Stop{Code: code}) }
	}
	oneOff := func(t *api.Task) {
		t.ServiceAnnotations = &api.Annotations{Labels: map[string]string{OneOffLabel: "db"}}
	}
	for name, c := range map[string]struct {
		state  api.TaskState
		err    string
		change func(*api.Task)
		want   bool
	}{
		"while preparing":     {api.TaskState_REJECTED, text, nil, true},
		"while starting":      {api.TaskState_FAILED, "starting container failed: " + text, nil, true},
		"a dead container":    {api.TaskState_FAILED, NeverStartedError, nil, true},
		"after it ran":        {api.TaskState_FAILED, "task: non-zero exit (1): " + text, nil, false},
		"another error":       {api.TaskState_REJECTED, "No such image: web", nil, false},
		"a retry":             {api.TaskState_REJECTED, text, func(t *api.Task) { SetRetry(t, true) }, false},
		"replaced":            {api.TaskState_REJECTED, text, stop(StopCancelled), true},
		"by an older manager": {api.TaskState_REJECTED, text, stop(NoStopReason), false},
		"one-off":             {api.TaskState_REJECTED, text, oneOff, false},
	} {
		task := &api.Task{DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: c.state, Err: c.err}}
		if c.change != nil {
			c.change(task)
		}
		if got := Cancelled(task); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
