package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// An update can stage a replacement only beside a running task. A slot whose task is still starting, or ends
// during the pull, gets the new version at once. If its node rejects that, the slot falls back to the version
// that it had (see nextSpec), and the update leaves it alone.

// refusedAttempt returns the rejected task because of which the update leaves last, the newest task of a slot,
// with its earlier version. It returns nil if there is none.
func refusedAttempt(svc *api.Service, last *api.Task, tasks []*api.Task) *api.Task {
	// A task that its node has no room for is stopped in one step, and gets its successor in the next.
	continues := wanted(last) || endingOf(svc, last).kind == endOutOfRoom && shouldReplace(svc, last, without(tasks, last))
	if !updateUnproven(svc) || !continues || hasSpecVersion(svc, last) {
		return nil
	}
	for _, t := range slices.Backward(tasks) {
		if occupies(t) && endingOf(svc, t).kind == endRejected && model.ExitedDuringUpdate(svc, t) {
			return t
		}
	}
	return nil
}

// updateUnproven reports whether an update of svc has begun, and has neither succeeded nor been rolled back.
func updateUnproven(svc *api.Service) bool {
	if svc.GetPreviousSpec() == nil || model.Job(svc.GetSpec()) {
		return false
	}
	status := svc.GetUpdateStatus()
	forward := []api.UpdateStatus_UpdateState{api.UpdateStatus_UPDATING, api.UpdateStatus_PAUSED, api.UpdateStatus_COMPLETED}
	return slices.Contains(forward, status.GetState()) && state.OutcomeOf(status) != state.Succeeded
}
