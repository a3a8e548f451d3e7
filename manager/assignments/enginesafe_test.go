package assignments_test

import (
	"testing"

	"skep/api"
	"skep/manager/assignments"
	"skep/store"
)

func TestTaskOnAnUnallocatedNetworkIsWithheld(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{Freeze: true})
	for _, state := range []api.TaskState{api.TaskState_ASSIGNED, api.TaskState_PREPARING, api.TaskState_RUNNING} {
		task := newTask(state.String(), state)
		task.Networks = []*api.NetworkAttachment{{Network: &api.Network{Id: "unallocated"}}}
		create(t, s, task)
	}
	changes := assignments.NewSet(node).Complete(s.Read())[0].GetChanges()
	if len(changes) != 1 || changes[0].GetAssignment().GetTask().GetId() != "RUNNING" {
		t.Errorf("got %v, want only the running task", changes)
	}
}
