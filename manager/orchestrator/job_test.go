package orchestrator_test

import (
	"testing"

	"skep/api"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store/loop/looptest"
)

// A new leader must track active job tasks even if reconciliation takes several steps.
func TestAJobStaysWithinItsLimitWhenManyTasksFailUnderANewLeader(t *testing.T) {
	t.Parallel()
	c := looptest.New(orchestrator.Loop())
	c.Draw(t, "service sums mode=job:600/200")
	c.Settle(t)
	for _, task := range c.Tasks() {
		c.Report(t, task.GetId(), api.TaskState_FAILED)
	}
	c.Lead()
	c.Settle(t)
	live := 0
	for _, task := range c.Tasks() {
		if model.Wanted(task.GetDesiredState()) {
			live++
		}
	}
	if live != 200 {
		t.Errorf("%d tasks are to run at once, want 200", live)
	}
}
