package orchestrator

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// taskEdit changes a task that a test builds.
type taskEdit func(*api.Task)

func testTime() time.Time { return time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC) }

// taskIn returns a wanted task that has just reached a state.
func taskIn(reported api.TaskState, edits ...taskEdit) *api.Task {
	t := &api.Task{
		DesiredState: api.TaskState_RUNNING,
		Status:       &api.TaskStatus{State: reported, Timestamp: timestamppb.New(testTime())},
	}
	for _, edit := range edits {
		edit(t)
	}
	return t
}

func stoppedFor(code state.StopCode) taskEdit {
	return func(t *api.Task) { state.SetStopped(t, state.Stop{Code: code, Name: "a"}) }
}

func TestEndings(t *testing.T) {
	t.Parallel()
	onFailure := &api.TaskSpec{Restart: &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE}}
	var (
		daemon = &api.ServiceSpec{}
		batch  = &api.ServiceSpec{Task: onFailure}
		server = &api.ServiceSpec{Task: onFailure, Endpoint: &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80}}}}
		job    = &api.ServiceSpec{Mode: &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{}}}
	)
	cancelled := func(t *api.Task) { t.Status.Err = "context canceled" }
	retried := func(t *api.Task) { state.SetRetry(t, true) }
	replacing := func(t *api.Task) { state.SetReplaces(t, "old") }
	nodeDown := func(t *api.Task) { state.SetDisconnected(t, true, testTime()) }
	nodeBackFor := func(d time.Duration) taskEdit {
		return func(t *api.Task) { state.SetDisconnected(t, false, testTime().Add(-d)) }
	}
	type example struct {
		name string
		spec *api.ServiceSpec
		task *api.Task
	}
	for _, row := range []struct {
		want     ending
		examples []example
	}{
		{ending{kind: endCancelled, interrupted: true, alwaysReplaced: true}, []example{
			{"cancelled", daemon, taskIn(api.TaskState_REJECTED, cancelled)},
			{"cancelled and then stopped", daemon, taskIn(api.TaskState_REJECTED, cancelled, stoppedFor(state.StopCancelled))},
		}},
		{ending{kind: endStackStopped, interrupted: true, alwaysReplaced: true}, []example{
			{"stack stopped", batch, taskIn(api.TaskState_COMPLETE, stoppedFor(state.StopStackStopped))},
		}},
		{ending{kind: endStoppedForData, interrupted: true, alwaysReplaced: true}, []example{
			{"volume moved", daemon, taskIn(api.TaskState_SHUTDOWN, stoppedFor(state.StopVolumeMoved))},
			{"data restored", batch, taskIn(api.TaskState_COMPLETE, stoppedFor(state.StopDataRestored))},
		}},
		{ending{kind: endStoppedByUpdate, interrupted: true}, []example{
			{"updated and still stopping", daemon, taskIn(api.TaskState_RUNNING, stoppedFor(state.StopUpdated))},
			{"rolled back and killed", daemon, taskIn(api.TaskState_FAILED, stoppedFor(state.StopRolledBack))},
		}},
		{ending{kind: endLostWithNode, interrupted: true}, []example{
			{"node down", daemon, taskIn(api.TaskState_RUNNING, stoppedFor(state.StopNodeDown))},
			{"node rebooted", batch, taskIn(api.TaskState_COMPLETE, nodeDown, stoppedFor(state.StopNodeWasDown))},
		}},
		{ending{kind: endOutOfRoom, interrupted: true}, []example{
			{"node shrank", daemon, taskIn(api.TaskState_SHUTDOWN, stoppedFor(state.StopResources))},
		}},
		{ending{kind: endEvicted, interrupted: true}, []example{
			{"drained with status 0", batch, taskIn(api.TaskState_COMPLETE, stoppedFor(state.StopNodeDrained))},
			{"reason of another release", daemon, taskIn(api.TaskState_FAILED, stoppedFor(state.StopUnrecognized))},
		}},
		{ending{kind: notEnded}, []example{
			{"no task", daemon, nil},
			{"kept on a down node", daemon, taskIn(api.TaskState_RUNNING, nodeDown)},
		}},
		{ending{kind: endRejected, attempt: true, failure: true}, []example{
			{"rejected", daemon, taskIn(api.TaskState_REJECTED)},
			{"cancelled twice", daemon, taskIn(api.TaskState_REJECTED, cancelled, retried)},
		}},
		{ending{kind: endFailed, attempt: true, failure: true}, []example{
			{"failed", job, taskIn(api.TaskState_FAILED)},
		}},
		{ending{kind: endShutDown}, []example{
			{"shut down", daemon, taskIn(api.TaskState_SHUTDOWN)},
			{"orphaned", daemon, taskIn(api.TaskState_ORPHANED)},
		}},
		{ending{kind: endRoutine, attempt: true, proof: true}, []example{
			{"worker exits by design", daemon, taskIn(api.TaskState_COMPLETE, state.SetRoutineExit)},
		}},
		{ending{kind: endQuit, attempt: true, failure: true}, []example{
			{"daemon exits", daemon, taskIn(api.TaskState_COMPLETE)},
			{"server never became healthy", server, taskIn(api.TaskState_COMPLETE, replacing)},
		}},
		{ending{kind: endFinishedInOutage, attempt: true, proof: true}, []example{
			{"exit on a down node", job, taskIn(api.TaskState_COMPLETE, nodeDown)},
			{"exit reported on return", batch, taskIn(api.TaskState_COMPLETE, nodeBackFor(time.Second))},
		}},
		{ending{kind: endFinished, attempt: true, proof: true}, []example{
			{"job completes", job, taskIn(api.TaskState_COMPLETE)},
			{"replacement completes", batch, taskIn(api.TaskState_COMPLETE, replacing)},
			{"exit long after an outage", batch, taskIn(api.TaskState_COMPLETE, nodeBackFor(reportWindow))},
		}},
	} {
		for _, e := range row.examples {
			got := endingOf(&api.Service{Spec: e.spec}, e.task)
			if got != row.want {
				t.Errorf("%s: got %+v, want %+v", e.name, got, row.want)
			}
			// The reaper uses this predicate to keep the tasks from which attempts are counted.
			if got.attempt != model.EndedByItself(e.task) {
				t.Errorf("%s: attempt is %t, and model.EndedByItself disagrees", e.name, got.attempt)
			}
		}
	}
}
