package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// An update can stage a replacement only beside a running task. A slot whose task is still starting, or ends
// during the pull, gets the new version at once. If its node rejects that, the slot falls back to the version
// that it had, and the update leaves it alone.

// fallback returns the task whose version follows last, or nil if the slot gets the current spec. A slot that
// has started a newer version never goes back, because that version may have changed its data.
func (p *planner) fallback(s *slot, last *api.Task) *api.Task {
	if !onTrial(s.svc) || endingOf(s.svc, last).kind != endRejected || !hasSpecVersion(s.svc, last) {
		return nil
	}
	for _, t := range slices.Backward(s.tasks) {
		switch lastGood := predatesUpdate(s.svc, t); {
		case !occupies(t), (!lastGood || hasSpecVersion(s.svc, t)) && neverStarted(t):
		case lastGood && p.canRunAgain(s, t):
			return t
		default:
			return nil
		}
	}
	return nil
}

// predatesUpdate reports whether t has the rollback target of svc or an earlier spec. A task can have that spec
// under a later version.
func predatesUpdate(svc *api.Service, t *api.Task) bool {
	return t.GetSpecVersion().GetIndex() <= svc.GetPreviousSpecVersion().GetIndex() ||
		model.SameTask(t.GetSpec(), svc.GetPreviousSpec().GetTask())
}

// canRunAgain reports whether the slot may get another task with the version of the outdated task t.
func (p *planner) canRunAgain(s *slot, t *api.Task) bool {
	return p.outdated(s.svc, t) && endingOf(s.svc, t).kind != endRejected && shouldReplace(s.svc, t, s.others(t)) &&
		p.missingDependency(t.GetSpec()) == "" && !p.missesNetwork(t)
}

// refusedAttempt returns the rejected task because of which the update leaves last, the newest task of a slot,
// with its earlier version. It returns nil if there is none.
func refusedAttempt(svc *api.Service, last *api.Task, tasks []*api.Task) *api.Task {
	// A task that its node has no room for is stopped in one step, and gets its successor in the next.
	continues := wanted(last) || endingOf(svc, last).kind == endOutOfRoom && shouldReplace(svc, last, without(tasks, last))
	if !onTrial(svc) || !continues || hasSpecVersion(svc, last) {
		return nil
	}
	for _, t := range slices.Backward(tasks) {
		if occupies(t) && endingOf(svc, t).kind == endRejected && model.ExitedDuringUpdate(svc, t) {
			return t
		}
	}
	return nil
}

// onTrial reports whether an update of svc has begun, and has neither succeeded nor been rolled back.
func onTrial(svc *api.Service) bool {
	if svc.GetPreviousSpec() == nil || model.Job(svc.GetSpec()) {
		return false
	}
	status := svc.GetUpdateStatus()
	forward := []api.UpdateStatus_UpdateState{api.UpdateStatus_UPDATING, api.UpdateStatus_PAUSED, api.UpdateStatus_COMPLETED}
	return slices.Contains(forward, status.GetState()) && state.OutcomeOf(status) != state.Succeeded
}

// neverStarted reports whether t, which an update created, has neither run nor exited.
func neverStarted(t *api.Task) bool {
	return model.RanAt(t).IsZero() && !exited(t)
}

func hasSpecVersion(svc *api.Service, t *api.Task) bool {
	return t.GetSpecVersion().GetIndex() == svc.GetSpecVersion().GetIndex()
}
