package scheduler_test

import (
	"testing"

	"skep/loop"
	"skep/loop/looptest"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
)

// loops lists the loops that a task passes through, in order.
func loops() []loop.Any {
	return []loop.Any{orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop()}
}

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, loops)
}
