package orchestrator

import (
	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
)

// setOutgoing sets or clears state.OutgoingLabel on t.
func (p *planner) setOutgoing(t *api.Task, outgoing bool) {
	t = model.Shallow(t)
	state.SetOutgoing(t, outgoing)
	p.out.Update(t)
}

// dropSuccessor stops the new task of a handover. The update decides whether and when to retry.
func (p *planner) dropSuccessor(svc *api.Service, t *api.Task) {
	switch {
	case endedInOutage(t):
		p.stop(t, nodeReason(state.StopNodeWasDown, p.nodeOf(t)))
	case ended(t), p.mustLeave(t):
		p.evict(t)
	default:
		p.stop(t, updateReason(svc))
	}
}

// maxHandoverFailures is how often the replacement of a running task may fail before the update leaves
// the slot alone. The reaper keeps the first and last failure of an update whatever the history limit,
// so a larger number could not always be counted.
const maxHandoverFailures = 2

// retryHandover reports whether to try again in a slot where the old task outlived its replacement last.
func retryHandover(svc *api.Service, last *api.Task, tasks []*api.Task) bool {
	if !model.ExitedDuringUpdate(svc, last) {
		return true // it was evicted, or the update was resumed or superseded since
	}
	if !model.Updating(svc) || !mayRestart(svc, last, without(tasks, last)) {
		return false
	}
	if policy := svc.GetSpec().GetTask().GetRestart(); policy.GetMaxAttempts() > 0 && policy.GetWindow().AsDuration() == 0 {
		return true // the restart policy sets the limit
	}
	failures := 0
	for _, t := range tasks {
		failures += boolToInt(model.ExitedDuringUpdate(svc, t))
	}
	return failures < maxHandoverFailures
}

// unblockHandover removes the new task of a handover if the room for both was taken after it began. The
// update then stages another one.
func (p *planner) unblockHandover(s *slot) {
	if model.Updating(s.svc) && unplaceable(s.best()) && p.keepsSuccessorFromItsNode(s.svc, s.ranked[1]) {
		p.setDesired(s.best(), api.TaskState_REMOVE)
	}
}

// changesRoom reports whether a task takes room on its node, gives it up, or is about to.
func changesRoom(prev, cur *api.Task) bool {
	held, holds := onNode(prev), onNode(cur)
	return held != holds || held && wanted(prev) != wanted(cur)
}

// requeueHandovers queues the slots whose old task may now be the only obstacle on the node with its data.
func (p *planner) requeueHandovers(node string) {
	for t := range p.s.TasksOn(node) {
		if wanted(t) && state.Outgoing(t) {
			p.out.Again(key{aspect: aspectSlot, id: t.GetServiceId(), slot: p.view.slotOf(t)})
		}
	}
}

// blocksHandover reports whether cur is a start-first replacement with a new reason to be pending.
func blocksHandover(prev, cur *api.Task) bool {
	changed := prev.GetStatus().GetErr() != cur.GetStatus().GetErr()
	return changed && unplaceable(cur) && claims.MayHaveLocalData(cur.GetSpec())
}
