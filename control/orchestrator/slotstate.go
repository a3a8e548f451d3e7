package orchestrator

import (
	"slices"

	"skep/api"
	"skep/model"
)

// slotState is what the orchestrator makes of a slot's tasks and their nodes. It is derived again each
// time and never stored. docs/ARCHITECTURE.md shows the transitions.
type slotState uint8

const (
	// The oldest wanted task is on a node that is down or has just returned. See disconnect.go.
	slotLostWithNode    slotState = iota // it exited while the node was down
	slotNodeDown                         // it can be kept, but is not marked as disconnected yet
	slotNodeReturned                     // it is still marked as disconnected
	slotReleased                         // its standby has a node, or it can no longer be kept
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
	slotMoveSourceLost // the old task exited or cannot stay
	slotMoveOutdated   // only the replacement has an outdated spec
	slotMoveDone       // the replacement has taken over
	slotMoveFailed     // the replacement exited
	slotMoveMisplaced  // the replacement cannot run on its node
	slotMoving         // the replacement is waiting or starting

	// Several tasks are wanted, or were a moment ago.
	slotHandoverAbandoned // the only task is marked as outgoing
	slotHandoverFailed    // the start-first replacement exited
	slotDuplicated        // only the best task is needed

	// One task is wanted or, in a start-first handover, one that is to take over.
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
}

// best requires that a task is wanted.
func (s *slot) best() *api.Task { return s.ranked[0] }

// standbys returns the tasks that were created to replace a disconnected one.
func (s *slot) standbys() []*api.Task { return s.live[1:] }

// pinned reports whether the slot is a node of a global service.
func (s *slot) pinned() bool { return s.key.slot.node != "" }

// classify determines the state of the slot k from its tasks, oldest first. It writes nothing.
func (p *planner) classify(svc *api.Service, k key, tasks []*api.Task) *slot {
	s := &slot{svc: svc, key: k, reading: p.read(tasks)}
	if s.ranked = s.live; len(s.live) > 1 {
		s.ranked = slices.Clone(s.live)
		slices.SortFunc(s.ranked, func(a, b *api.Task) int { return p.compare(svc, b, a) })
	}
	s.state = p.stateOf(s)
	return s
}

// stateOf is the rule table. The first rule that matches decides.
func (p *planner) stateOf(s *slot) slotState {
	if len(s.live) == 0 {
		switch {
		case p.closed(s):
			return slotClosed
		case needsTask(s):
			return slotVacant
		}
		return slotFinished
	}
	var (
		oldest, newest, best = s.oldest(), s.newest(), s.best()

		several  = len(s.live) > 1
		staged   = s.staged()
		marked   = markedDisconnected(oldest)
		kept     = marked && !ended(oldest)
		moving   = several && model.Moving(oldest) && !s.pinned()
		handover = several && p.handoverPending(s.svc, best, s.ranked[1])
		waiting  = best.GetDesiredState() < api.TaskState_RUNNING
	)
	switch {
	case staged && p.stagingIsOver(s):
		return slotStagingOver

	case (marked || !several) && lostWithNode(oldest) && refillsAfterEviction(s.svc, s.key.slot):
		return slotLostWithNode
	case !marked && (!several || staged) && !ended(oldest) && p.mayKeep(oldest):
		return slotNodeDown
	case kept && !lost(p.nodeOf(oldest)):
		return slotNodeReturned
	case kept && several && (!p.mayKeep(oldest) || slices.ContainsFunc(s.standbys(), assigned)):
		return slotReleased
	case kept && several && p.staleStandby(s):
		return slotStandbyOutdated
	case kept && several:
		return slotStandby
	case kept && p.mayKeep(oldest):
		return slotKept

	case staged && p.serving(oldest) && p.prepared(newest):
		return slotPrepared
	case staged && p.serving(oldest) && p.blocksPreparation(s.svc, oldest, newest):
		return slotStagingBlocked
	case staged && p.serving(oldest):
		return slotStaging

	case moving && !p.serving(oldest):
		return slotMoveSourceLost
	case moving && !model.UpdatePaused(s.svc) && !p.outdated(s.svc, oldest) && p.outdated(s.svc, newest):
		return slotMoveOutdated
	case moving && p.tookOver(s.svc, newest, oldest):
		return slotMoveDone
	case moving && ended(newest):
		return slotMoveFailed
	case moving && (p.mustLeave(newest) || stranded(newest)):
		return slotMoveMisplaced
	case moving:
		return slotMoving

	case !several && model.Outgoing(best):
		return slotHandoverAbandoned
	case handover && ended(best):
		return slotHandoverFailed
	case several && !handover:
		return slotDuplicated

	case ended(best) && waiting && !p.mayStart(s.svc, predecessors(s.svc, best, s.others(best))):
		return slotRejectedEarly
	case ended(best):
		return slotExited
	case p.mustLeave(best):
		return slotEvicted
	case stranded(best):
		return slotStranded
	case waiting:
		return slotWaiting
	case handover:
		return slotHandover
	}
	return slotActive
}

// closed reports whether a slot without a wanted task must stay empty, whatever the restart policy.
func (p *planner) closed(s *slot) bool {
	scaledAway := !s.pinned() && lastOccupant(s.tasks) == nil
	return scaledAway || !p.acceptsTasks(s.key)
}

// needsTask reports whether a slot without a wanted task gets one: the restart policy allows it, or the
// slot is a node that has become eligible for a global service.
func needsTask(s *slot) bool {
	last := lastOccupant(s.tasks)
	if s.pinned() && !endingOf(s.svc, last).attempt {
		return true
	}
	return shouldReplace(s.svc, last, s.others(last))
}

// handoverPending reports whether before must keep running until next is running.
func (p *planner) handoverPending(svc *api.Service, next, before *api.Task) bool {
	arrived := p.canTakeOver(next) || endingOf(svc, next).proof
	return !arrived && p.serving(before) && !p.outdated(svc, next) && p.outdated(svc, before)
}

// tookOver reports whether next has replaced the moving task old. A replacement that has already
// finished counts only if it also updated the slot.
func (p *planner) tookOver(svc *api.Service, next, old *api.Task) bool {
	return p.canTakeOver(next) || (endingOf(svc, next).proof && p.outdated(svc, old) && !p.outdated(svc, next))
}

// mustLeave reports whether t has a node and may not stay there.
func (p *planner) mustLeave(t *api.Task) bool {
	return t.GetNodeId() != "" && !p.mayStay(p.s, p.nodeOf(t), t)
}
