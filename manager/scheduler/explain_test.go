package scheduler_test

import (
	"testing"
	"time"

	"skep/manager/scheduler"
	"skep/store/loop/looptest"
)

func TestPendingReasonKeepsTimestamp(t *testing.T) {
	t.Parallel()
	c := looptest.New(scheduler.Loop())
	attach(t, c, "t", container(), []string{"overlay"})
	c.Settle(t)
	before := c.Tasks()[0].GetStatus()
	c.Wait(time.Minute)
	c.Draw(t, "node n")
	c.Settle(t)
	after := c.Tasks()[0].GetStatus()
	if before.GetErr() == after.GetErr() || !before.GetTimestamp().AsTime().Equal(after.GetTimestamp().AsTime()) {
		t.Errorf("at first %v, then %v: want another reason and the same time", before, after)
	}
}
