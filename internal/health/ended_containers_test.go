package health_test

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// endFromOutside lets a task exit with status 0, and stores what became of its container.
func (w *world) endFromOutside(taskID string, c state.EndedContainer) {
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(taskID)
		t = model.Shallow(t)
		t.Status = &api.TaskStatus{State: api.TaskState_COMPLETE, AppliedAt: timestamppb.New(tx.Now())}
		state.SetEndedContainer(t, c)
		return tx.Update(t)
	})
	w.Settle(w.t)
}
