package status

import (
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

const (
	// slowStart is how long a service without a running task may take to start one before it counts as down.
	slowStart = 5 * time.Minute
	// briefRun is how long a task in a crash loop must run to end an outage. Otherwise the outage would seem to
	// end at each attempt.
	briefRun = 30 * time.Second
)

// Service returns the status of a service or job, by which its health is judged. [Listed] is for display.
func Service(now time.Time, s *store.Snapshot, svc *api.Service) *skep.ServiceConvergence {
	c := Convergence(now, s, svc)
	if state.StackStopped(svc.GetSpec()) {
		return c
	}
	if c.State == skep.ServiceConvergence_STALLED && waitsAsPlanned(now, s, svc) {
		c.State = skep.ServiceConvergence_PROGRESSING
	}
	schedule.ShowRuns(c, schedule.Report(s, svc, now))
	switch {
	case c.Desired == 0 && lostItsNodes(s, svc):
		c.State, c.Down = skep.ServiceConvergence_STALLED, true
	case LacksTasks(svc, c):
		c.Down = c.State != skep.ServiceConvergence_PROGRESSING || c.Restarts > 0 || startsSlowly(now, s, svc)
	case c.State == skep.ServiceConvergence_FAILED && c.Restarts > 0 && c.Restarting+c.Unknown+c.Withdrawn == 0:
		c.Down = runsOnlyBriefly(now, s, svc)
	}
	return c
}

// LacksTasks reports whether a service should have a running task and has none, even if one is starting. A worker
// that restarts by design lacks none.
func LacksTasks(svc *api.Service, c *skep.ServiceConvergence) bool {
	return !model.Job(svc.GetSpec()) && c.Running+c.Restarting+c.Unknown+c.Withdrawn == 0 && c.Completed < c.Desired
}

// Changing reports whether the status c of svc can change as time passes, without a write to the store.
func Changing(svc *api.Service, c *skep.ServiceConvergence) bool {
	runInProgress := state.Scheduled(svc.GetSpec()) && c.Completed+c.GivenUp < c.Desired && svc.GetJobStatus().GetLastExecution() != nil
	awaitsTasks := c.State == skep.ServiceConvergence_PROGRESSING && c.Running+c.Completed < c.Desired
	mayGoDown := (awaitsTasks || LacksTasks(svc, c)) && !c.Down
	return c.Restarts > 0 || c.Restarting > 0 || runInProgress || mayGoDown
}

// lostItsNodes reports whether svc is a global service that some node suits. If it has no task all the same,
// those nodes are down, drained or paused. A constraint that matches no node is a way to stop such a service.
func lostItsNodes(s *store.Snapshot, svc *api.Service) bool {
	if svc.GetSpec().GetGlobal() == nil {
		return false
	}
	for n := range s.Nodes.All() {
		if model.Suits(n, svc.GetSpec().GetTask()) {
			return true
		}
	}
	return false
}

func startsSlowly(now time.Time, s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		starting := model.Wanted(t.GetDesiredState()) && t.GetStatus().GetState() < api.TaskState_RUNNING
		if starting && now.Sub(startingSince(s, t)) > slowStart {
			return true
		}
	}
	return false
}

// startingSince leaves out the time for which t has waited for 'docker start'. The last write to the stopped task ends that.
func startingSince(s *store.Snapshot, t *api.Task) time.Time {
	since := t.GetMeta().GetCreatedAt().AsTime()
	for other := range s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
		code, written := state.StopOf(other).Code, other.GetMeta().GetUpdatedAt().AsTime()
		mayHaveHeld := code == state.StopFromOutside || code == state.StopRestartedFromOutside
		if mayHaveHeld && written.After(since) {
			since = written
		}
	}
	return since
}

// runsOnlyBriefly reports whether each running task of svc has just started, after several exits in a row.
func runsOnlyBriefly(now time.Time, s *store.Snapshot, svc *api.Service) bool {
	for t := range s.TasksOf(svc.GetId()) {
		running := model.Wanted(t.GetDesiredState()) && t.GetStatus().GetState() == api.TaskState_RUNNING
		if running && (state.Crashes(t) < 2 || now.Sub(model.StateChangedAt(t)) >= briefRun) {
			return false
		}
	}
	return true
}
