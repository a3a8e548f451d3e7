package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// evidence is what the tasks of an update have shown in one slot.
type evidence struct {
	newest     *api.Task
	starting   *api.Task   // has yet to become ready
	live       []*api.Task // are wanted and have not ended
	failed     []*api.Task // failed within the monitor period
	unrecorded []*api.Task // are ready, with no start time recorded yet

	reached  time.Time // when the first task became ready or ended; the delay and the monitor period begin then
	worked   bool      // a task has run, and was not interrupted within the monitor period
	forgiven bool      // a task failed before the update was resumed
	spare    bool      // the newest task displaced no assigned task; see shortage.go
}

// begun reports whether the slot has a task of the update.
func (e *evidence) begun() bool { return e.newest != nil }

// undecided reports whether no task has shown yet that the spec works or fails.
func (e *evidence) undecided() bool { return e.reached.IsZero() && !e.worked }

// awaitsStart reports whether the update waits for the starting task. It does not wait for a restart.
func (e *evidence) awaitsStart() bool { return e.starting != nil && e.reached.IsZero() }

// evidence reads the tasks of the update in progress, if there is one.
func (s *updateSlot) evidence(old oldTasks) evidence {
	var e evidence
	if !model.Updating(s.svc) {
		return e
	}
	var before, beforeStarting *api.Task
	for _, t := range s.tasks {
		if !occupies(t) {
			continue
		}
		if s.watches(t, old) {
			// A kept task whose node is back keeps its slot, so its standby t excuses no other replacement.
			if !model.Disconnected(e.starting) {
				e.spare = s.isSpare(t, before, &e)
			}
			s.observe(&e, t)
		}
		if e.starting == t {
			beforeStarting = before
		}
		before = t
	}
	if e.starting != nil {
		// Unlike a restart, another attempt to replace an outdated task starts the wait again.
		followsOld := beforeStarting != nil && s.isOld(beforeStarting)
		if old.serving != nil || followsOld || state.IsReattempt(e.starting) {
			e.reached = time.Time{}
		}
		return e
	}
	owesProof := e.forgiven && e.undecided()
	if owesProof && !s.at.pinned() && wanted(e.newest) {
		e.starting = e.newest // the retry is kept on a down node
	}
	return e
}

// watches reports whether the update in progress judges its spec by t. Apart from its own tasks, it adopts the
// up-to-date ones that a superseded update or rollback has left unproven.
func (s *updateSlot) watches(t *api.Task, old oldTasks) bool {
	switch {
	case hasSpecVersion(s.svc, t):
		return true
	case s.isOld(t):
		return false
	case wanted(t):
		isReplacing := old.serving != nil && !ready(t) && model.ByCreation(t, old.serving) > 0
		return isReplacing || ofUpdate(s.svc, t)
	}
	awaitsReplacement := t == s.last && endingOf(s.svc, t).interrupted
	return awaitsReplacement && ofUpdate(s.svc, t)
}

// ofUpdate reports whether t has the spec version of the update in progress, or of an unfinished update that it
// superseded. A rollback has only its own tasks.
func ofUpdate(svc *api.Service, t *api.Task) bool {
	switch svc.GetUpdateStatus().GetState() {
	case api.UpdateStatus_UPDATING:
		afterLastGood := svc.GetPreviousSpec() != nil && t.GetSpecVersion().GetIndex() > svc.GetPreviousSpecVersion().GetIndex()
		return afterLastGood || hasSpecVersion(svc, t)
	case api.UpdateStatus_ROLLBACK_STARTED:
		return hasSpecVersion(svc, t)
	}
	return false
}

// observe adds t to the evidence of its slot. The caller passes the oldest task first.
func (s *updateSlot) observe(e *evidence, t *api.Task) {
	e.newest = t
	if ended(t) {
		s.observeEnded(e, t)
		return
	}
	if wanted(t) {
		e.live = append(e.live, t)
	}
	cutOff := wanted(t) && assigned(t) && down(s.nodeOf(t))
	switch {
	case cutOff || endingOf(s.svc, t).interrupted: // its replacement has to start again
	case ready(t):
		e.noteReady(t)
		if _, recorded := state.StartOf(t); !recorded && readinessOf(t) == readyConfirmed {
			e.unrecorded = append(e.unrecorded, t)
		}
	case wanted(t) && !model.Disconnected(e.starting): // a kept task whose node is back keeps its slot
		e.starting = t
	}
}

func (s *updateSlot) observeEnded(e *evidence, t *api.Task) {
	end := endingOf(s.svc, t)
	lasted := model.RanFor(t) > s.r.monitor()
	failed := end.failure && !lasted
	switch {
	case end.kind == endCancelled, failed && s.awaitsOutageReason(t):
		e.awaitRestart(t)
	case end.interrupted:
		e.worked = e.worked || lasted
	case failed && !model.ExitedDuringUpdate(s.svc, t):
		// Resuming the update forgave the failure, but the slot has yet to show that the spec works.
		e.forgiven = true
		e.awaitRestart(t)
	default:
		if seenRunning(t) {
			e.noteReady(t)
		}
		e.worked = e.worked || end.proof
		e.reached = earliest(e.reached, model.StateChangedAt(t))
		if failed {
			e.failed = append(e.failed, t)
		}
	}
}

// awaitsOutageReason reports whether t ended in an outage, as in a restart of Docker, and its slot has yet to record that.
func (s *updateSlot) awaitsOutageReason(t *api.Task) bool {
	return wanted(t) && endedInOutage(t) && refillsAfterEviction(s.svc, s.at)
}

func (e *evidence) noteReady(t *api.Task) {
	e.worked = true
	e.reached = earliest(e.reached, model.RanAt(t))
}

// awaitRestart lets the ended task t stand for its replacement until the slot has created that.
func (e *evidence) awaitRestart(t *api.Task) {
	if wanted(t) {
		e.starting = t
	}
}
