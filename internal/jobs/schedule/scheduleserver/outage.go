package scheduleserver

import (
	"time"

	"skep/manager/orchestrator"
	"skep/model"
)

// After an outage the machines may have restarted. A backup that starts before its database would use up its
// attempts and fail, so a run that was missed first waits for the services of its stack.
const (
	// minRecovery gives the nodes time to report. Until then the store shows the tasks from before the outage.
	minRecovery = 30 * time.Second
	maxRecovery = 5 * time.Minute
	// recheckRecovery is how often a waiting run looks at the services.
	recheckRecovery = 5 * time.Second
)

// awaitsStack reports whether the job has a missed time to run, but should not start it yet. leading is when
// this manager became the leader.
func (j *job) awaitsStack(leading time.Time) bool {
	waited, stack := j.now.Sub(leading), j.svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	if stack == "" || waited < 0 || waited >= maxRecovery || !j.missedTimeCanWait(leading) {
		return false
	}
	for svc := range j.s.Services.All() {
		if svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] != stack || model.Job(svc.GetSpec()) {
			continue
		}
		c := orchestrator.ConvergenceAt(j.now, svc, j.s.TasksOf(svc.GetId()), &j.s.Nodes)
		if waited < minRecovery || c.Running+c.Completed < c.Desired {
			return true
		}
	}
	return false
}

// missedTimeCanWait reports whether the latest time that is due passed before leading, and stays recent enough to run.
func (j *job) missedTimeCanWait(leading time.Time) bool {
	if j.NextAt == nil || !j.NextAt.AsTime().Before(leading) {
		return false
	}
	table := j.timetable()
	if table.Times == nil {
		return false
	}
	latest, _ := table.Passed(j.now)
	return !latest.IsZero() && latest.Before(leading) && j.now.Sub(latest) < catchUp-time.Minute
}
