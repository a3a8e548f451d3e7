package convert_test

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/engine/convert"
	"skep/internal/state"
)

func TestTaskOnDownNodeIsNotRunning(t *testing.T) {
	t.Parallel()
	task := &api.Task{
		DesiredState: api.TaskState_RUNNING, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
		Annotations: &api.Annotations{Labels: map[string]string{state.DisconnectedLabel: "2026-01-01T00:00:00Z"}},
	}
	if got := convert.Task(task).Status; got.State != swarm.TaskStateOrphaned || got.Err == "" {
		t.Errorf("a kept task is %s (%q), want orphaned with a reason", got.State, got.Err)
	}
	task.DesiredState = api.TaskState_SHUTDOWN
	if got := convert.Task(task).Status.State; got != swarm.TaskStateRunning {
		t.Errorf("a replaced task is %s, want its last reported state", got)
	}
}
