package dashboard

import (
	"cmp"

	"skep/api/skep"
	"skep/internal/jobs/schedule"
)

type jobSchedule struct {
	// Next is empty if no run is scheduled.
	Expression, Timezone, Next string
	Runs                       []runRow
}

type runRow struct {
	// Number is 0 for scheduled times that started no run.
	Number            uint64
	Result            badge
	Time, Took, Error string
	OnRequest, Past   bool
	// Repeats replaces an error that the page has already stated.
	Repeats link
	// Task is the run's last task.
	Task link
}

func newJobSchedule(j *skep.JobSchedule, redactor redactor) *jobSchedule {
	out := &jobSchedule{Expression: clip(j.Expression, maxLabelLen), Timezone: cmp.Or(j.Timezone, "UTC")}
	if j.NextAt != nil {
		out.Next = timestamp(j.NextAt.AsTime())
	}
	for _, run := range j.Runs {
		row := runRow{
			Result: runBadge(run), Time: timestamp(cmp.Or(run.StartedAt, run.ScheduledAt).AsTime()),
			Took: schedule.TookText(run), Error: redactor.message(run.Error), OnRequest: run.ScheduledAt == nil,
			Past: run.Result != skep.JobRun_RUNNING,
		}
		if run.StartedAt != nil {
			row.Number = run.Number
		}
		if n := len(run.TaskIds); n > 0 {
			row.Task = link{"Logs", taskPath(run.TaskIds[n-1])}
		}
		out.Runs = append(out.Runs, row)
	}
	return out
}

func runBadge(run *skep.JobRun) badge {
	switch text := schedule.ResultText(run); {
	case schedule.Failed(run):
		return badge{text, toneBad}
	case run.Result == skep.JobRun_SUCCEEDED:
		return badge{text, toneGood}
	case run.Result == skep.JobRun_RUNNING:
		return badge{text, toneBusy}
	default:
		return badge{text, toneWarning}
	}
}

// scheduleBadge describes a scheduled job in the terms of its schedule.
func scheduleBadge(j *skep.JobSchedule) badge {
	switch {
	case j.Suspended:
		return badge{"suspended", toneIdle}
	case j.Condition == skep.JobSchedule_FAILED:
		return badge{words(j.Condition), toneBad}
	case j.Condition == skep.JobSchedule_OVERDUE:
		return badge{words(j.Condition), toneWarning}
	case schedule.LastRun(j).GetResult() == skep.JobRun_RUNNING:
		return badge{"running", toneBusy}
	}
	return badge{"scheduled", toneGood}
}
