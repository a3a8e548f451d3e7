package insight

import (
	"fmt"

	"skep/api/skep"
)

// checkSchedules reports the scheduled jobs that have failed or are overdue.
func (h *healthCheck) checkSchedules() {
	for _, j := range h.schedules {
		next := fmt.Sprintf("see 'swarmctl job history %[1]s', and start a run with 'swarmctl job run %[1]s'", j.Name)
		switch j.Condition {
		case skep.JobSchedule_FAILED:
			h.problem(ofService("run-failed", j.ServiceId), skep.Problem_WARNING,
				fmt.Sprintf("the last run of job %s failed", j.Name), j.Reason, next)
		case skep.JobSchedule_OVERDUE:
			h.problem(ofService("run-overdue", j.ServiceId), skep.Problem_WARNING,
				fmt.Sprintf("job %s is overdue", j.Name), j.Reason, next)
		case skep.JobSchedule_OK:
		}
	}
}
