package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// maxWait is how long a run may wait for a node before it is overdue.
const maxWait = 10 * time.Minute

// List returns the [Report] of every scheduled job, by name.
func List(s *store.Snapshot, now time.Time) []*skep.JobSchedule {
	var all []*skep.JobSchedule
	for _, record := range collection.JobSchedules().All(s) {
		svc, _ := s.Services.Get(record.GetServiceId())
		if j := Report(s, svc, now); j != nil {
			all = append(all, j)
		}
	}
	slices.SortFunc(all, func(a, b *skep.JobSchedule) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Report returns the schedule, runs and condition of svc, or nil if it is not a scheduled job.
func Report(s *store.Snapshot, svc *api.Service, now time.Time) *skep.JobSchedule {
	if !state.Scheduled(svc.GetSpec()) {
		return nil
	}
	r, _ := s.Resources.Get(state.JobScheduleID(svc.Id))
	j := cmp.Or(state.JobScheduleOf(r), &skep.JobSchedule{ServiceId: svc.Id, Name: store.NameOf(svc)})
	var unplaced *api.Task
	startedLate := false
	for _, t := range slices.SortedFunc(s.TasksOf(svc.Id), model.ByCreation) {
		if run := state.RunOf(j, t.GetJobIteration()); run != nil {
			run.TaskIds = append(run.TaskIds, t.Id)
		}
		waits := model.Wanted(t.DesiredState) && t.GetStatus().GetState() < api.TaskState_ASSIGNED
		if waits && now.Sub(t.GetMeta().GetCreatedAt().AsTime()) > maxWait {
			unplaced = t
		}
		startedLate = startedLate || waitedAt(t, j.HandledUntil.AsTime())
	}
	if state.StackStopped(svc.Spec) {
		j.Suspended, j.NextAt = true, nil
	}
	if r != nil && !j.Suspended {
		j.Condition, j.Reason = judge(j, unplaced, startedLate, now)
	}
	return j
}

// waitedAt reports whether t is in progress on a node, but at the given time had yet to start or was cut off.
func waitedAt(t *api.Task, at time.Time) bool {
	status := t.GetStatus().GetState()
	inProgress := model.Wanted(t.DesiredState) && status >= api.TaskState_ASSIGNED && !model.Terminal(status)
	wentOnLater := model.StateChangedAt(t).After(at) || state.ReconnectedAt(t).After(at)
	return inProgress && t.GetMeta().GetCreatedAt().AsTime().Before(at) && wentOnLater
}

// judge returns the condition of a job. unplaced is a task that has waited too long for a node, or nil.
// startedLate is set if the run got going only after the latest scheduled time, which it thus makes up for.
func judge(
	j *skep.JobSchedule, unplaced *api.Task, startedLate bool, now time.Time,
) (skep.JobSchedule_Condition, string) {
	var newest *skep.JobRun
	if len(j.Runs) > 0 {
		newest = j.Runs[0]
	}
	switch last := LastRun(j); {
	case Failed(LastEnded(j)):
		return skep.JobSchedule_FAILED, failureText(LastEnded(j))
	case unplaced != nil:
		return skep.JobSchedule_OVERDUE,
			fmt.Sprintf("run %d waits for a node: %s", last.GetNumber(), unplaced.GetStatus().GetErr())
	case newest.GetResult() == skep.JobRun_SKIPPED && last.GetResult() == skep.JobRun_RUNNING && !startedLate:
		return skep.JobSchedule_OVERDUE,
			fmt.Sprintf("run %d is still in progress, so later ones are skipped", last.Number)
	case newest.GetResult() == skep.JobRun_MISSED:
		return skep.JobSchedule_OVERDUE, "the swarm had no leader at " + newest.ScheduledAt.AsTime().Format(time.RFC3339)
	case j.NextAt == nil:
		return skep.JobSchedule_OVERDUE, "its labels give no time for another run"
	case ClockWentBack(j, now):
		return skep.JobSchedule_OVERDUE, fmt.Sprintf("the clock was set back, and no run starts until %s; "+
			"'swarmctl job resume %s' continues from now", j.NextAt.AsTime().Format(time.RFC3339), j.Name)
	}
	return skep.JobSchedule_OK, ""
}

// ShowRuns corrects the status of a service for display. A scheduled job always counts as converged, so that
// its runs never hold up a deployment. j is nil for other services.
func ShowRuns(c *skep.ServiceConvergence, j *skep.JobSchedule) {
	switch ended := LastEnded(j); {
	case Failed(ended): // even if the job is suspended
		c.State, c.Reason = skep.ServiceConvergence_FAILED, failureText(ended)
	case j.GetCondition() == skep.JobSchedule_OVERDUE:
		c.State, c.Reason = skep.ServiceConvergence_STALLED, j.Reason
	}
}

// ClockWentBack reports whether j has handled times that lie more than an hour ahead.
func ClockWentBack(j *skep.JobSchedule, now time.Time) bool {
	return j.GetHandledUntil().AsTime().Sub(now) > time.Hour
}

// LastRun returns the run that started last, or nil.
func LastRun(j *skep.JobSchedule) *skep.JobRun {
	for _, run := range j.GetRuns() {
		if run.StartedAt != nil {
			return run
		}
	}
	return nil
}

// LastEnded returns the run that ended last, or nil.
func LastEnded(j *skep.JobSchedule) *skep.JobRun {
	for _, run := range j.GetRuns() {
		if run.EndedAt != nil {
			return run
		}
	}
	return nil
}

func failureText(run *skep.JobRun) string {
	return fmt.Sprintf("run %d %s: %s", run.Number, ResultText(run), run.Error)
}

// Failed reports whether a run, which may be nil, has ended without success.
func Failed(run *skep.JobRun) bool {
	return run.GetResult() == skep.JobRun_FAILED || run.GetResult() == skep.JobRun_TIMED_OUT
}

// TookText returns how long a run took, or "" if it has not ended.
func TookText(run *skep.JobRun) string {
	if run.EndedAt == nil {
		return ""
	}
	return max(run.EndedAt.AsTime().Sub(run.StartedAt.AsTime()), 0).Round(time.Second).String()
}

// ResultText returns a text such as "timed out" or "skipped 3 times", and "" for nil.
func ResultText(run *skep.JobRun) string {
	if run == nil {
		return ""
	}
	text := strings.ToLower(strings.ReplaceAll(run.Result.String(), "_", " "))
	if run.Times > 1 {
		text += fmt.Sprintf(" %d times", run.Times)
	}
	return text
}
