package reaper_test

import (
	"testing"

	"skep/api"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/store"
	"skep/store/loop"
	"skep/store/loop/looptest"
)

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, func() []loop.Any {
		return []loop.Any{orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop()}
	})
}

func TestOrphanedStandaloneTaskIsDeleted(t *testing.T) {
	t.Parallel()
	c := looptest.New(reaper.Loop())
	c.Do(t, func(tx *store.Tx) error {
		for id, state := range map[string]api.TaskState{"running": api.TaskState_RUNNING, "failed": api.TaskState_FAILED, "orphaned": api.TaskState_ORPHANED} {
			if err := tx.Create(&api.Task{Id: id, Status: &api.TaskStatus{State: state}, DesiredState: api.TaskState_RUNNING}); err != nil {
				return err
			}
		}
		return nil
	})
	c.Settle(t)
	s := c.Store.Read()
	if _, ok := s.Tasks.Get("orphaned"); ok || s.Tasks.Len() != 2 {
		t.Errorf("%d tasks are left, the orphaned one among them: %v", s.Tasks.Len(), ok)
	}
}

func TestTerminalAttachmentIsDeleted(t *testing.T) {
	t.Parallel()
	c := looptest.New(reaper.Loop())
	attachment := &api.TaskSpec{Runtime: &api.TaskSpec_Attachment{Attachment: &api.NetworkAttachmentSpec{}}}
	c.Do(t, func(tx *store.Tx) error {
		for id, state := range map[string]api.TaskState{"running": api.TaskState_RUNNING, "failed": api.TaskState_FAILED} {
			if err := tx.Create(&api.Task{Id: id, Spec: attachment, Status: &api.TaskStatus{State: state}, DesiredState: api.TaskState_RUNNING}); err != nil {
				return err
			}
		}
		return nil
	})
	c.Settle(t)
	if left := c.Tasks(); len(left) != 1 || left[0].GetId() != "running" {
		t.Errorf("%v are left, want the running one", left)
	}
}
