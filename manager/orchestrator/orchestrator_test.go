package orchestrator_test

import (
	"testing"

	"skep/manager/orchestrator"
	"skep/store/loop"
	"skep/store/loop/looptest"
)

func TestDecisions(t *testing.T) {
	t.Parallel()
	looptest.Run(t, func() []loop.Any { return []loop.Any{orchestrator.Loop()} })
}
