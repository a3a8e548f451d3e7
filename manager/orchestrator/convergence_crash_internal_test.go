package orchestrator

import (
	"strings"
	"testing"

	"skep/api"
)

func TestOnlyAProgramThatEndsByItselfIsTakenForAJob(t *testing.T) {
	t.Parallel()
	for cause, isJob := range map[string]bool{"": true, "task: non-zero exit (0): dockerexec: unhealthy container": false} {
		series := crashSeries{count: 3, latest: &api.Task{Status: &api.TaskStatus{State: api.TaskState_COMPLETE, Err: cause}}}
		if got := series.String(); strings.Contains(got, "job run") != isJob {
			t.Errorf("after %q, got %q", cause, got)
		}
	}
}
