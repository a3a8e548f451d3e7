package orchestrator_test

import (
	"testing"

	"skep/loop"
	"skep/loop/looptest"
	"skep/manager/orchestrator"
)

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, func() []loop.Any { return []loop.Any{orchestrator.Loop()} })
}
