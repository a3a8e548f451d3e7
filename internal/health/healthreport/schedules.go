package healthreport

import (
	"fmt"

	"skep/api/skep"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/jobs/schedule"
)

// checkSchedules reports the scheduled jobs that have failed or are overdue.
func (h *check) checkSchedules() {
	if h.Snapshot == nil {
		return
	}
	for _, j := range schedule.List(h.Snapshot, h.Now) {
		kind, what := problem.RunOverdue, "job %s is overdue"
		switch j.Condition {
		case skep.JobSchedule_OK:
			continue
		case skep.JobSchedule_FAILED:
			kind, what = problem.RunFailed, "the last run of job %s failed"
		case skep.JobSchedule_OVERDUE:
		}
		svc, _ := h.Snapshot.Services.Get(j.ServiceId)
		h.report(finding{
			kind: kind, about: ofService(svc).because(absentNode(h.Snapshot, unfinishedTasks(h.Snapshot, j))),
			what: fmt.Sprintf(what, j.Name), why: j.Reason, next: explain.ScheduleAdvice(svc, j),
		})
	}
}
