package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// updateState is the state of one slot in an update or rollback. It is derived from the slot's tasks and never stored.
// STATES.md has the same table.
type updateState uint8

const (
	updateSkipped   updateState = iota // the slot is up to date, or its node takes no task
	updatePending                      // it waits for its first new task
	updateStarting                     // its new task is not ready yet
	updateOvertaken                    // as updateStarting, but that task is already outdated or stopped
	updateRetry                        // its new task is gone, and the update has to create another
	updateRefused                      // a node rejected its new task, so it keeps its earlier spec
	updateMonitored                    // its new task became ready or ended, and the update only watches for failures

	updateStates // the number of states
)

// needsTask reports whether the update has to create a task in the slot.
func (s updateState) needsTask() bool {
	return s == updatePending || s == updateOvertaken || s == updateRetry
}

// awaitsTask reports whether the slot counts against parallelism until its new task is ready or late.
func (s updateState) awaitsTask() bool { return s == updateStarting || s == updateOvertaken }

// tried reports whether the slot has had a task of the update.
func (s updateState) tried() bool { return s > updatePending }

// progress is the state of an update in one slot, with the evidence for it.
type progress struct {
	state    updateState
	old      oldTasks
	evidence evidence
	// since is when the start deadline of evidence.starting began. It is zero while no deadline applies.
	since time.Time
	// unsettled means that the slot has no wanted task, several, or one waiting to start. A spec change can
	// affect such a slot without making it outdated.
	unsettled bool
}

// keepsOldSpec reports whether the update has tried the slot, but left it with an earlier spec.
func (g *progress) keepsOldSpec() bool {
	return g.state == updateRefused || g.state.tried() && g.old.staying()
}

// oldTasks describes the wanted tasks of a slot that are outdated.
type oldTasks struct {
	count       int
	serving     *api.Task // is ready, and not kept
	leaving     *api.Task // is ready, but a drain is moving it
	kept        *api.Task // is kept in case its node returns
	missesPorts bool      // one of them cannot keep an ingress port open
}

// staying reports whether an outdated task is serving that only the update would stop.
func (o oldTasks) staying() bool { return o.serving != nil && o.leaving == nil }

// updateSlot reads one occupied slot for an update.
type updateSlot struct {
	*planner
	reading
	svc  *api.Service
	r    *rollout
	at   slotID
	last *api.Task // the newest task that is not marked for removal
}

// progress computes the state of one slot from its tasks, oldest first. It returns nil for a vacant slot.
func (p *planner) progress(svc *api.Service, r *rollout, at slotID, tasks []*api.Task) *progress {
	s := &updateSlot{planner: p, reading: p.read(tasks), svc: svc, r: r, at: at, last: lastOccupant(tasks)}
	if s.last == nil {
		return nil
	}
	g := &progress{old: s.oldTasks(), unsettled: len(s.live) != 1 || startIsDeferred(s.oldest())}
	g.evidence = s.evidence(g.old)
	g.since = p.deadlineStart(svc, g.evidence.starting, tasks)

	refused := s.refused(g.old)
	needsTask := !refused && s.lacksNewTask(g) && p.takesNewTask(svc, at)
	if !g.evidence.begun() {
		g.state = updateSkipped
		if needsTask {
			g.state = updatePending
		}
		return g
	}

	onProbation := g.old.staying() && !p.probationEnd(g.evidence.newest).IsZero()
	if onProbation {
		g.since = time.Time{} // no deadline applies: the end of either task requeues the update
	}
	starting := onProbation || g.evidence.awaitsStart()
	switch {
	case starting && needsTask:
		g.state = updateOvertaken
	case starting:
		g.state = updateStarting
	case needsTask:
		g.state = updateRetry
	case refused:
		g.state = updateRefused
	case g.evidence.reached.IsZero() && s.awaitsRefill():
		g.state = updateStarting
		g.evidence.starting = s.last // it stands for its replacement, whose deadline has not begun
	default:
		g.state = updateMonitored
	}
	return g
}

// isOld reports whether t is outdated. It uses the rollout's cache of compared specs.
func (s *updateSlot) isOld(t *api.Task) bool { return s.r.specs.outdated(s.svc, t, &s.s.Nodes) }

func (s *updateSlot) oldTasks() oldTasks {
	var old oldTasks
	for _, t := range s.live {
		if !s.isOld(t) {
			continue
		}
		old.count++
		old.missesPorts = old.missesPorts || state.MissesPorts(t)
		if model.Disconnected(t) {
			old.kept = t
		} else if t == s.running {
			old.serving = t
		}
		if t == s.running && draining(t) {
			old.leaving = t
		}
	}
	return old
}

// hasCurrentTask reports whether one of the wanted tasks is up to date.
func (s *updateSlot) hasCurrentTask(old oldTasks) bool { return len(s.live) > old.count }

// refused reports whether the slot has fallen back to its earlier spec.
func (s *updateSlot) refused(old oldTasks) bool {
	return !s.hasCurrentTask(old) && s.isOld(s.last) && refusedAttempt(s.svc, s.last, s.tasks) != nil
}

// lacksNewTask reports whether the slot gets a task of the current spec only if the update creates one.
func (s *updateSlot) lacksNewTask(g *progress) bool {
	moving := g.old.leaving != nil && g.old.count > 1
	switch {
	case s.hasCurrentTask(g.old):
		return false
	case moving && s.svc.GetUpdateStatus().GetCompletedAt() != nil: // a failed update is retried after the move
		return false
	case s.isOld(s.last): // the update has not reached the slot
		return true
	case g.old.count > 0: // the old task outlived its replacement
		return retryHandover(s.svc, s.last, s.tasks)
	}
	return g.evidence.undecided() && s.retriesEmptySlot(g.evidence.forgiven)
}

// retriesEmptySlot reports whether the update tries again in a slot that has no wanted task, and in which it has seen
// no task become ready or fail. forgiven is set if a task failed there before the update was resumed.
func (s *updateSlot) retriesEmptySlot(forgiven bool) bool {
	if !ofUpdate(s.svc, s.last) || exitedAsExpected(s.svc, s.last) {
		return false
	}
	end := endingOf(s.svc, s.last)
	stoppedEarlier := s.last.GetMeta().GetVersion().GetIndex() < s.svc.GetMeta().GetVersion().GetIndex()
	if end.attempt || stoppedEarlier {
		return true // the task ended before the update was resumed or superseded
	}
	owesProof := forgiven || !seenRunning(s.last)
	return end.interrupted && owesProof && !refillsAfterEviction(s.svc, s.at)
}

// awaitsRefill reports whether the slot has just lost its task to an eviction, and is about to replace it.
func (s *updateSlot) awaitsRefill() bool {
	evicted := len(s.live) == 0 && !endingOf(s.svc, s.last).attempt
	return evicted && refillsAfterEviction(s.svc, s.at) && s.takesNewTask(s.svc, s.at)
}
