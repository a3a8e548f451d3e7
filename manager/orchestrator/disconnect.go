package orchestrator

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// A node that is down may only be cut off, and a desired state can never be lowered. So the node's
// tasks are marked with state.DisconnectedLabel, and each is stopped only once another node has
// been found for its slot. Until then the replacement is a standby with desired state READY. It
// cannot start, even if the scheduler assigns it to the old node as that returns.
//
// In a start-first handover, the old task is kept until the new one is ready. If the node of the new task is down too,
// that task is kept as well, and its standby continues the handover.

// advanceDisconnected advances a slot whose task is on a node that is down or has just returned.
func (p *planner) advanceDisconnected(s *slot) {
	t := s.kept()
	switch s.state {
	case slotLostWithNode:
		p.stop(t, nodeReason(state.StopNodeWasDown, p.nodeOf(t)))
		if len(s.standbys()) == 0 && p.takesNewTask(s.svc, s.key.slot) {
			next, _ := p.newTask(s.svc, s.key.slot, t)
			p.out.Create(next)
		}
	case slotNodeDown:
		p.setDisconnected(t, true)
	case slotNodeReturned:
		p.discard(s.standbys())
		for _, kept := range s.live {
			if markedDisconnected(kept) && !lost(p.nodeOf(kept)) {
				p.setDisconnected(kept, false)
			}
		}
	case slotReleased:
		p.evict(t)
		p.continueHandover(s)
	case slotSuccessorLost:
		p.dropSuccessor(s.svc, s.successor())
		p.discard(s.standbys())
	case slotAwaitsSuccessor:
		p.wakeAfterProbation(s, s.successor())
		return
	case slotStandbyLost:
		for _, standby := range s.standbys() {
			p.dropSuccessor(s.svc, standby) // its history tells an update that the attempt was cut short
		}
	case slotRetryWaits:
		p.startWhenDue(s, s.newest())
		return
	case slotStandbyOutdated:
		p.discard(s.standbys())
	case slotStandby:
		return // its assignment requeues the slot
	case slotKept:
		p.createStandby(s.svc, s.key, t)
		if p.outdated(s.svc, t) {
			p.out.Again(key{aspect: aspectSpec, id: s.key.id}) // its replacement may have been lost with the node
		}
		return
	}
	p.out.Again(s.key)
}

// continueHandover starts the standby of a released successor, so that it has to become ready before the old task stops.
func (p *planner) continueHandover(s *slot) {
	if s.kept() == s.oldest() || !p.supersedes(s.svc, s.newest(), s.oldest()) {
		return
	}
	next := model.Shallow(s.newest())
	next.DesiredState = goal(s.svc)
	state.SetReplaces(next, s.oldest().GetId())
	p.out.Update(next)
}

// reconcileDisconnected advances a slot on a node that takes no tasks, if its task is or was kept there.
// It returns false if the slot is in any other state.
func (p *planner) reconcileDisconnected(svc *api.Service, k key, tasks []*api.Task) bool {
	s := p.classify(svc, k, tasks)
	if s.state == slotStagingOver {
		p.unstage(s) // its change requeues the slot
		return true
	}
	if s.state.disconnected() {
		p.advanceDisconnected(s)
	}
	return s.state.disconnected()
}

// requeueDownNodes queues the nodes that are down, and so the slots of their tasks.
func (p *planner) requeueDownNodes() {
	var ids []string
	for n := range p.s.Nodes.All() {
		if lost(n) {
			ids = append(ids, n.GetId())
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		p.out.Again(key{aspect: aspectNode, id: id})
	}
}

// markedDisconnected reports whether t was found on a down node that has not been seen to return.
func markedDisconnected(t *api.Task) bool { return !state.DisconnectedAt(t).IsZero() }

// keptOnLostNode reports whether t is kept for a node that has not returned. The mark alone outlasts the return.
func (p *planner) keptOnLostNode(t *api.Task) bool { return model.Disconnected(t) && lost(p.nodeOf(t)) }

// mayKeep reports whether t was started on a node that is down, and could stay if the node returned.
// A task with cluster volumes could not, because they are detached from the node.
func (p *planner) mayKeep(t *api.Task) bool {
	n := p.nodeOf(t)
	onlyDown := down(n) && !drained(n)
	started := assigned(t) && !startIsDeferred(t)
	return onlyDown && started && len(t.GetVolumes()) == 0 && p.matchesNode(p.s, n, t)
}

// createStandby creates the replacement of the disconnected task t once its grace period is over.
func (p *planner) createStandby(svc *api.Service, k key, t *api.Task) {
	at, replaced := ReplacedAt(svc, t)
	switch {
	case !replaced:
	case p.inFuture(state.DisconnectedAt(t)): // start the grace period again
		p.setDisconnected(t, true)
		p.out.Again(k)
	case at.After(p.env.Now) && model.DisconnectGrace(svc) > 0:
		p.out.WakeAt(k, at)
	default:
		next, _ := p.newTask(svc, k.slot, t)
		next.DesiredState = api.TaskState_READY
		p.out.Create(next)
		if p.outdated(svc, next) {
			p.out.Again(key{aspect: aspectSpec, id: k.id})
		}
	}
}

// lostStandby reports whether the standby t cannot start on the node that it was given. That is often the kept task's node:
// the new task of a handover counts as a standby while it waits for the restart delay or for a task to stop.
func (p *planner) lostStandby(t *api.Task) bool { return assigned(t) && p.mustLeave(t) }

// staleStandby reports whether the standby of a kept task is outdated, and would get another spec now.
func (p *planner) staleStandby(s *slot) bool {
	standby := s.standbys()[0]
	if !p.outdated(s.svc, standby) {
		return false
	}
	next := p.nextSpec(s.svc, s.tasks, s.kept())
	if next.rule == specInherited {
		return next.version.GetIndex() != standby.GetSpecVersion().GetIndex()
	}
	return next.rule == specCurrent
}

// ReplacedAt returns when the grace period of a disconnected task ends. replaced is false if the task
// is never replaced on another node.
func ReplacedAt(svc *api.Service, t *api.Task) (at time.Time, replaced bool) {
	return state.DisconnectedAt(t).Add(model.DisconnectGrace(svc)), !model.IsGlobal(svc.GetSpec()) && replacesEvicted(svc)
}

// disconnectRulesChanged reports whether a service change can affect ReplacedAt.
func disconnectRulesChanged(prev, cur *api.Service) bool {
	return prev != nil && cur != nil &&
		(model.DisconnectGrace(prev) != model.DisconnectGrace(cur) || replacesEvicted(prev) != replacesEvicted(cur))
}

// discard removes the standby tasks that were never started. They leave no history.
func (p *planner) discard(standby []*api.Task) {
	for _, t := range standby {
		if startIsDeferred(t) {
			p.setDesired(t, api.TaskState_REMOVE)
		}
	}
}

// setDisconnected records that the node of t went down or returned.
func (p *planner) setDisconnected(t *api.Task, disconnected bool) {
	t = model.Shallow(t)
	state.SetDisconnected(t, disconnected, p.env.Now)
	p.out.Update(t)
}
