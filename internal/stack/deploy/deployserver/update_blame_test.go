package deployserver

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestEvidenceOfATask(t *testing.T) {
	t.Parallel()
	const starting, running, failed = api.TaskState_STARTING, api.TaskState_RUNNING, api.TaskState_FAILED
	const silence = "a node or the proxy is slow to respond"
	for name, c := range map[string]struct {
		reached  api.TaskState
		exitCode int32
		wait     state.Wait
		want     evidence
	}{
		"its node has not taken it":        {reached: api.TaskState_ASSIGNED},
		"its node answers no check":        {reached: starting, wait: state.Wait{For: state.ForPort, Pause: silence}},
		"its node has fallen silent":       {reached: starting, wait: state.Wait{For: state.ForPort, Failing: true, Pause: silence}},
		"its node could send no request":   {reached: failed, wait: state.Wait{For: state.ForAnswer, Refused: true}},
		"its node has yet to confirm it":   {reached: running},
		"it is still starting":             {reached: starting, want: suspicion},
		"its requests have timed out":      {reached: failed, wait: state.Wait{For: state.ForAnswer, Failing: true, Refused: true}, want: suspicion},
		"its engine has rejected it":       {reached: api.TaskState_REJECTED, want: suspicion},
		"its engine could not start it":    {reached: failed, want: suspicion},
		"it has exited":                    {reached: failed, exitCode: 1, want: proof},
		"it has exited during the silence": {reached: failed, exitCode: 1, wait: state.Wait{For: state.ForPort, Pause: silence}, want: proof},
		"it is unhealthy":                  {reached: starting, wait: state.Wait{Unhealthy: true}, want: proof},
		"it has never listened":            {reached: starting, wait: state.Wait{For: state.ForPort, Failing: true, Late: true}, want: proof},
		"it has answered with errors": {
			reached: failed, wait: state.Wait{For: state.ForAnswer, Failing: true, Refused: true, FirstError: time.Unix(1, 0)}, want: proof,
		},
	} {
		v := &api.Service{Spec: stacktest.ContainerService("web", "app:1", 1)}
		task := &api.Task{Spec: v.Spec.Task, DesiredState: running, Status: &api.TaskStatus{
			State: c.reached, RuntimeStatus: &api.TaskStatus_Container{Container: &api.ContainerStatus{ExitCode: c.exitCode}},
		}}
		state.SetWait(task, c.wait)
		if got := evidenceOfTask(v, task); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
