package scheduler_test

import (
	"testing"

	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/store/loop"
	"skep/store/loop/looptest"
)

// loops lists the loops that a task passes through, in order.
func loops() []loop.Any {
	return []loop.Any{orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop()}
}

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, loops)
}
