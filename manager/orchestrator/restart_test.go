package orchestrator

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
)

func TestAScriptStaysDownOnlyAfterItsOwnExit(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_000_000, 0)
	withError := func(text string) func(*api.Task) { return func(t *api.Task) { t.Status.Err = text } }
	stoppedFor := func(code state.StopCode) func(*api.Task) {
		return func(t *api.Task) { state.SetStopped(t, state.Stop{Code: code}) }
	}
	for name, c := range map[string]struct {
		edit     func(*api.Task)
		replaced bool
	}{
		"an error":                    {withError("task: non-zero exit (3)"), false},
		"a success":                   {func(t *api.Task) { t.Status.State = api.TaskState_COMPLETE }, false},
		"a rejection":                 {func(t *api.Task) { t.Status.State = api.TaskState_REJECTED }, true},
		"a failed start":              {withError("starting container failed: address already in use"), true},
		"a failed start under swarmd": {withError("start the container: address already in use"), true},
		"a missing container":         {withError("No such container: shop_worker.1.t1"), true},
		"a kill for memory":           {withError(state.OutOfMemoryError(nil)), false},
		"a failed check":              {withError("task: non-zero exit (137): dockerexec: unhealthy container"), true},
		"a power cut":                 {func(t *api.Task) { state.SetDisconnected(t, false, now) }, true},
		"a shutdown":                  {stoppedFor(state.StopEngineRestarted), true},
		"a move":                      {stoppedFor(state.StopVolumeMoved), true},
		"a lost node":                 {stoppedFor(state.StopNodeDown), true},
	} {
		svc := &api.Service{Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Labels: map[string]string{state.NoRestartLabel: "true"}},
			Task:        &api.TaskSpec{Restart: &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE}},
		}}
		task := &api.Task{DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{
			State: api.TaskState_FAILED, Err: state.KilledError, Timestamp: timestamppb.New(now), AppliedAt: timestamppb.New(now),
		}}
		c.edit(task)
		if got := shouldReplace(svc, task, nil); got != c.replaced {
			t.Errorf("after %s: replaced is %v", name, got)
		}
		svc.Spec.Task.Restart.Condition = api.RestartPolicy_ANY
		if !shouldReplace(svc, task, nil) {
			t.Errorf("after %s: the label overrides the condition any", name)
		}
	}
}
