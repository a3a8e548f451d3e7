package taskhistory_test

import (
	"testing"

	"skep/api"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
)

func TestCancelledTaskDoesNotEndAStreak(t *testing.T) {
	t.Parallel()
	ended := func(as api.TaskState, err string) *api.Task {
		return &api.Task{Spec: &api.TaskSpec{}, DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: as, Err: err}}
	}
	first, later := ended(api.TaskState_FAILED, "first"), ended(api.TaskState_FAILED, "later")
	cancelled := ended(api.TaskState_REJECTED, "context canceled")
	state.SetStopped(cancelled, state.Stop{Code: state.StopCancelled})
	replaced := ended(api.TaskState_REJECTED, "failed to read config content: context canceled")
	state.SetStopped(replaced, state.Stop{Code: state.StopUpdated})
	rejected := ended(api.TaskState_REJECTED, "no such image")
	for between, want := range map[*api.Task]*api.Task{cancelled: first, replaced: first, rejected: later} {
		if got := taskhistory.FirstFailure(&api.Service{}, []*api.Task{first, between, later}); got != want {
			t.Errorf("with %q in between: got %v, want %v", between.Status.Err, got, want)
		}
	}
}
