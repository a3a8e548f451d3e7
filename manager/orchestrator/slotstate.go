package orchestrator

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// slotState is what the orchestrator makes of a slot's tasks and their nodes. It is derived again each
// time and never stored. STATES.md shows the transitions.
type slotState uint8

const (
	// The kept task is on a node that is down or has just returned. See disconnect.go.
	slotLostWithNode    slotState = iota // it exited while the node was down
	slotNodeDown                         // it can be kept, but is not marked as disconnected yet
	slotNodeReturned                     // it is still marked as disconnected
	slotReleased                         // its standby has a node, its successor is ready, or it can no longer be kept
	slotSuccessorLost                    // the task that was to replace it cannot
	slotAwaitsSuccessor                  // that task is starting on another node, or waiting for one
	slotStandbyLost                      // its standby cannot stay on the node that it was given
	slotRetryWaits                       // the next attempt of its handover waits on another node for the restart delay
	slotStandbyOutdated                  // its standby has an outdated spec
	slotStandby                          // its standby is waiting for a node
	slotKept                             // it has no standby

	// No task is wanted.
	slotClosed   // the slot was scaled away, or its node takes no tasks
	slotVacant   // the slot needs a task
	slotFinished // the restart policy allows no replacement

	// A stop-first update has staged a replacement for the oldest wanted task. See staged.go.
	slotStagingOver    // the replacement failed, lost its node or is no longer needed
	slotPrepared       // the replacement is ready to start
	slotStagingBlocked // it cannot be prepared until the old task has stopped
	slotStaging        // it is being scheduled or prepared

	// A drain or rebalance is moving a task, and its replacement exists. See move.go.
	slotMoveCutOff     // the old task's node is down, and no other node runs the replacement
	slotMoveSourceLost // the old task exited or cannot stay
	slotMoveOutdated   // only the replacement has an outdated spec
	slotMoveDone       // the new task has replaced the old one
	slotMoveFailed     // the replacement exited
	slotMoveMisplaced  // the replacement cannot run on its node
	slotMoving         // the replacement is waiting or starting

	// Several tasks are wanted, or were a moment ago.
	slotHandoverAbandoned // the only task is marked as outgoing
	slotHandoverFailed    // the start-first replacement exited
	slotDuplicated        // only the best task is needed

	// One task is wanted or, in a start-first handover, its successor.
	slotRejectedEarly // its node rejected it before it was due to start
	slotExited        // it is in a terminal state
	slotEvicted       // it cannot stay on its node
	slotStranded      // a rebalance created it for a node that cannot run it
	slotWaiting       // it waits for a predecessor or for the restart delay
	slotHandover      // it is starting while the old task serves
	slotActive        // it is starting or running
)

// disconnected reports whether the state is about a node that is down or has just returned.
func (s slotState) disconnected() bool { return s <= slotKept }

// slot is a classified slot.
type slot struct {
	reading
	svc    *api.Service
	key    key
	state  slotState
	ranked []*api.Task // the wanted tasks, best first
	// keptIndex selects the wanted task that a disconnected state is about. That is the oldest, or its successor if a
	// handover was cut off on both sides.
	keptIndex int
}

// best requires that a task is wanted.
func (s *slot) best() *api.Task { return s.ranked[0] }

func (s *slot) kept() *api.Task { return s.live[s.keptIndex] }

// standbys returns the tasks that were created to replace the kept one.
func (s *slot) standbys() []*api.Task { return s.live[s.keptIndex+1:] }

// successor returns the task that was told to start while the oldest one runs, or nil.
func (s *slot) successor() *api.Task {
	if len(s.live) < 2 || startIsDeferred(s.live[1]) {
		return nil
	}
	return s.live[1]
}

// pinned reports whether the slot is a node of a global service.
func (s *slot) pinned() bool { return s.key.slot.pinned() }

// classify determines the state of the slot k from its tasks, oldest first. It writes nothing.
func (p *planner) classify(svc *api.Service, k key, tasks []*api.Task) *slot {
	s := &slot{svc: svc, key: k, reading: p.read(tasks)}
	s.ranked = s.live
	if len(s.live) > 1 {
		s.ranked = slices.Clone(s.live)
		slices.SortFunc(s.ranked, func(a, b *api.Task) int { return p.compare(svc, b, a) })
	}
	s.state = p.stateOf(s)
	return s
}

// stateOf is the rule table, with one function for each group of states. The first rule that matches decides.
func (p *planner) stateOf(s *slot) slotState {
	if len(s.live) == 0 {
		return p.emptyState(s)
	}
	if _, over := p.stagingEnd(s); over {
		return slotStagingOver
	}
	if outage, applies := p.outageState(s); applies {
		return outage
	}
	if len(s.live) == 1 {
		if state.Outgoing(s.best()) {
			return slotHandoverAbandoned
		}
		return p.taskState(s)
	}
	switch {
	case s.staged() && p.serving(s.oldest()):
		return p.stagingState(s)
	case state.Moving(s.oldest()) && !s.pinned():
		return p.moveState(s)
	case !p.handoverPending(s.svc, s.best(), s.ranked[1]):
		return slotDuplicated
	case ended(s.best()):
		return slotHandoverFailed
	}
	return p.taskState(s)
}

// emptyState classifies a slot without a wanted task.
func (p *planner) emptyState(s *slot) slotState {
	last := lastOccupant(s.tasks)
	if model.UpdatePaused(s.svc) && state.WaitOf(last).Refused {
		last = incumbent(s.svc, s.tasks) // the restart policy applies to the task that served
	}
	scaledAway := !s.pinned() && last == nil
	eligibleAgain := s.pinned() && !endingOf(s.svc, last).attempt
	switch {
	case scaledAway || !p.acceptsTasks(s.key):
		return slotClosed
	case eligibleAgain || shouldReplace(s.svc, last, s.others(last)):
		return slotVacant
	}
	return slotFinished
}

// outageState classifies a slot whose kept task is on a node that is down or has just returned.
// It returns false for any other slot.
func (p *planner) outageState(s *slot) (slotState, bool) {
	t := s.kept()
	alone, marked := len(s.standbys()) == 0, markedDisconnected(t)
	switch {
	case ended(t):
		return slotLostWithNode, (alone || marked) && endedInOutage(t) && refillsAfterEviction(s.svc, s.key.slot)
	case !marked:
		return slotNodeDown, (alone || s.staged() || p.handsOver(s)) && p.mayKeep(t)
	case !lost(p.nodeOf(t)):
		return slotNodeReturned, true
	case alone:
		return slotKept, p.mayKeep(t)
	case !p.mayKeep(t):
		return slotReleased, true
	case t == s.oldest() && s.successor() != nil:
		return p.cutOffHandoverState(s)
	case slices.ContainsFunc(s.standbys(), p.lostStandby):
		return slotStandbyLost, true
	case p.retriesHandover(s):
		return slotRetryWaits, true
	case slices.ContainsFunc(s.standbys(), assigned):
		return slotReleased, true
	case p.staleStandby(s):
		return slotStandbyOutdated, true
	}
	return slotStandby, true
}

// handsOver reports whether an update is replacing the slot's oldest task, which was last reported ready.
func (p *planner) handsOver(s *slot) bool {
	return ready(s.oldest()) && p.supersedes(s.svc, s.live[1], s.oldest())
}

// retriesHandover reports whether the only standby is another attempt of a start-first update, and has a node.
// Its version has yet to prove itself, so the kept task stays.
func (p *planner) retriesHandover(s *slot) bool {
	if len(s.live) != 2 || s.staged() || !p.handsOver(s) {
		return false
	}
	next := s.newest()
	return assigned(next) && !ended(next) && state.Replaces(next) == s.oldest().GetId()
}

// cutOffHandoverState classifies a start-first handover whose old task is kept on a node that is down.
func (p *planner) cutOffHandoverState(s *slot) (slotState, bool) {
	switch next := s.successor(); {
	case p.hasReplaced(s.svc, next, s.oldest()):
		return slotReleased, true
	case ended(next), stranded(next), !p.handsOver(s), p.mustLeave(next) && !p.mayKeep(next):
		return slotSuccessorLost, true
	case p.mayKeep(next), markedDisconnected(next):
		s.keptIndex = 1
		return p.outageState(s)
	}
	return slotAwaitsSuccessor, true
}

// stagingState classifies a slot whose serving task has a staged replacement.
func (p *planner) stagingState(s *slot) slotState {
	switch {
	case p.prepared(s.newest()):
		return slotPrepared
	case p.blocksPreparation(s.svc, s.oldest(), s.newest()):
		return slotStagingBlocked
	}
	return slotStaging
}

// moveState classifies a slot whose moving task has a replacement.
func (p *planner) moveState(s *slot) slotState {
	old, next := s.oldest(), s.newest()
	placed := onNode(next) && !p.mustLeave(next)
	switch {
	case ready(old) && p.mayKeep(old) && !placed:
		return slotMoveCutOff
	case !p.serving(old):
		return slotMoveSourceLost
	case !model.UpdatePaused(s.svc) && p.supersedes(s.svc, old, next):
		return slotMoveOutdated
	case p.hasReplaced(s.svc, next, old):
		return slotMoveDone
	case ended(next):
		return slotMoveFailed
	case p.mustLeave(next) || stranded(next):
		return slotMoveMisplaced
	}
	return slotMoving
}

// taskState classifies a slot by its only wanted task, or by the successor in a handover.
func (p *planner) taskState(s *slot) slotState {
	switch t := s.best(); {
	case ended(t) && startIsDeferred(t) && !p.mayStart(s.svc, predecessors(s.svc, t, s.others(t))):
		return slotRejectedEarly
	case ended(t):
		return slotExited
	case p.mustLeave(t):
		return slotEvicted
	case stranded(t):
		return slotStranded
	case startIsDeferred(t):
		return slotWaiting
	case len(s.live) > 1:
		return slotHandover
	}
	return slotActive
}

// handoverPending reports whether before must keep running until next is running.
func (p *planner) handoverPending(svc *api.Service, next, before *api.Task) bool {
	arrived := p.canReplace(next) || endingOf(svc, next).proof
	return !arrived && p.serving(before) && p.supersedes(svc, next, before)
}

// hasReplaced reports whether next has replaced the moving task old. A replacement that has already
// finished counts only if it also updated the slot.
func (p *planner) hasReplaced(svc *api.Service, next, old *api.Task) bool {
	return p.canReplace(next) || (endingOf(svc, next).proof && p.supersedes(svc, next, old))
}

// mustLeave reports whether t has a node and may not stay there.
func (p *planner) mustLeave(t *api.Task) bool {
	return t.GetNodeId() != "" && !p.mayStay(p.s, p.nodeOf(t), t)
}
