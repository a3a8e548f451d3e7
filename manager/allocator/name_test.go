package allocator_test

import (
	"testing"

	"skep/api"
	"skep/internal/testing/sim"
	"skep/store"
)

func TestTaskStoppedBeforeAllocationGetsItsName(t *testing.T) {
	t.Parallel()
	cluster := sim.NewCluster()
	cluster.Draw(t, "service web")
	if err := cluster.Store.Update(t.Context(), func(tx *store.Tx) error {
		return tx.Create(&api.Task{
			Id: "stopped", ServiceId: "web", Slot: 1, Spec: &api.TaskSpec{},
			DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: api.TaskState_NEW},
		})
	}); err != nil {
		t.Fatal(err)
	}
	cluster.Settle(t)
	task, _ := cluster.Store.Read().Tasks.Get("stopped")
	if task.GetAnnotations().GetName() != "web.1.stopped" || task.GetServiceAnnotations().GetName() != "web" {
		t.Errorf("got %v, want a task named web.1.stopped", task)
	}
}
