package scheduleserver_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/jobs/schedule/scheduleserver"
)

func TestDrillRunsNoScheduledJob(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, backup("0 * * * *"))
	s.wait(time.Hour)
	s.must(nil, scheduleserver.SuspendForDrill(t.Context(), s.Store))
	if task := s.end(api.TaskState_SHUTDOWN); task.DesiredState != api.TaskState_SHUTDOWN {
		t.Errorf("the run in progress goes on:\n%s", s.Text())
	}
	s.wait(3 * time.Hour)
	if len(s.live()) > 0 || !s.report().Suspended {
		t.Errorf("the job is not suspended:\n%s", s.Text())
	}
}
