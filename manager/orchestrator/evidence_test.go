package orchestrator_test

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func TestRestartOfDockerDoesNotFailAnUpdate(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", "mode=global", "update.order=start-first"} {
		t.Run(options, func(t *testing.T) {
			t.Parallel()
			s := newSwarm(t, "service web "+options)
			s.do("task t1 a RUNNING")
			s.do("service web image=two")
			s.do("task t2 a READY")
			s.do("task t1 SHUTDOWN")
			s.do("task t2 STARTING")
			// The dispatcher marks the task, and its agent reports it before the orchestrator has run.
			s.Do(t, func(tx *store.Tx) error {
				starting, _ := tx.Tasks.Get("t2")
				starting = model.Shallow(starting)
				state.SetDisconnected(starting, false, tx.Now())
				return tx.Update(starting)
			})
			s.Report(t, "t2", api.TaskState_FAILED)
			s.Settle(t)
			s.wantUpdate(api.UpdateStatus_UPDATING)
			s.do("task t3 a FAILED")
			s.wantUpdate(api.UpdateStatus_PAUSED)
		})
	}
}
