package statemetrics

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"skep/internal/jobs/schedule/scheduleserver"
	"skep/manager/orchestrator"
	"skep/store/loop/looptest"
)

func TestScheduledJobs(t *testing.T) {
	t.Parallel()
	cluster := looptest.New(orchestrator.Loop(), scheduleserver.Loop())
	cluster.Draw(t, "service failing mode=job:1 schedule=@hourly timeout=1m")
	cluster.Draw(t, "service late mode=job:1 schedule=@hourly")
	for range 3 {
		cluster.Settle(t)
		cluster.Wait(time.Hour)
	}
	c, g := New(cluster.Store), gauges{}
	c.measureSchedules(&g, cluster.Store.Read())
	changing := c.measureServices(&g, cluster.Store.Read())
	if !changing {
		t.Error("the metrics are not refreshed during a run")
	}
	c.latest.Store(&g)
	const want = `
# HELP skep_scheduled_job_failed 1 if the last run of a scheduled job failed or timed out.
# TYPE skep_scheduled_job_failed gauge
skep_scheduled_job_failed{service="failing"} 1
skep_scheduled_job_failed{service="late"} 0
# HELP skep_scheduled_job_overdue 1 if a run of a scheduled job is due but has not started.
# TYPE skep_scheduled_job_overdue gauge
skep_scheduled_job_overdue{service="failing"} 0
skep_scheduled_job_overdue{service="late"} 1
# HELP skep_service_state 1 for the current status of a service, otherwise 0.
# TYPE skep_service_state gauge
skep_service_state{service="failing",state="converged"} 0
skep_service_state{service="failing",state="failed"} 1
skep_service_state{service="failing",state="progressing"} 0
skep_service_state{service="failing",state="stalled"} 0
skep_service_state{service="failing",state="unknown"} 0
skep_service_state{service="late",state="converged"} 0
skep_service_state{service="late",state="failed"} 0
skep_service_state{service="late",state="progressing"} 0
skep_service_state{service="late",state="stalled"} 1
skep_service_state{service="late",state="unknown"} 0
`
	names := []string{"skep_scheduled_job_failed", "skep_scheduled_job_overdue", "skep_service_state"}
	if err := testutil.CollectAndCompare(c, strings.NewReader(want), names...); err != nil {
		t.Error(err)
	}
}
