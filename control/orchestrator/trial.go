package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// trial is what the tasks of an update have shown in one slot.
type trial struct {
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
func (tr *trial) begun() bool { return tr.newest != nil }

// undecided reports whether no task has shown yet that the spec works or fails.
func (tr *trial) undecided() bool { return tr.reached.IsZero() && !tr.worked }

// awaitsStart reports whether the update waits for the starting task. It does not wait for a restart.
func (tr *trial) awaitsStart() bool { return tr.starting != nil && tr.reached.IsZero() }

// trial reads the tasks of the update in progress, if there is one.
func (s *updateSlot) trial(old oldTasks) trial {
	var tr trial
	if !model.Updating(s.svc) {
		return tr
	}
	var before, beforeStarting *api.Task
	for _, t := range s.tasks {
		if !occupies(t) {
			continue
		}
		if s.watches(t, old) {
			// A kept task whose node is back keeps its slot, so its standby t excuses no other replacement.
			if !model.Disconnected(tr.starting) {
				tr.spare = s.isSpare(t, before, &tr)
			}
			s.observe(&tr, t)
		}
		if tr.starting == t {
			beforeStarting = before
		}
		before = t
	}
	if tr.starting != nil {
		// Unlike a restart, another attempt to replace an outdated task starts the wait again.
		followsOld := beforeStarting != nil && s.isOld(beforeStarting)
		if old.serving != nil || followsOld || state.IsReattempt(tr.starting) {
			tr.reached = time.Time{}
		}
		return tr
	}
	owesProof := tr.forgiven && tr.undecided()
	if owesProof && !s.at.pinned() && wanted(tr.newest) {
		tr.starting = tr.newest // the retry is kept on a down node
	}
	return tr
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
		takingOver := old.serving != nil && !ready(t) && model.ByCreation(t, old.serving) > 0
		return takingOver || ofUpdate(s.svc, t)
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

// observe adds t to the trial of its slot. The caller passes the oldest task first.
func (s *updateSlot) observe(tr *trial, t *api.Task) {
	tr.newest = t
	if ended(t) {
		s.observeEnded(tr, t)
		return
	}
	if wanted(t) {
		tr.live = append(tr.live, t)
	}
	cutOff := wanted(t) && assigned(t) && down(s.nodeOf(t))
	switch {
	case cutOff || endingOf(s.svc, t).interrupted: // its replacement has to start again
	case ready(t):
		tr.noteReady(t)
		if _, recorded := state.StartOf(t); !recorded && readinessOf(t) == readyConfirmed {
			tr.unrecorded = append(tr.unrecorded, t)
		}
	case wanted(t) && !model.Disconnected(tr.starting): // a kept task whose node is back keeps its slot
		tr.starting = t
	}
}

func (s *updateSlot) observeEnded(tr *trial, t *api.Task) {
	end := endingOf(s.svc, t)
	lasted := model.RanFor(t) > s.r.monitor()
	failed := end.failure && !lasted
	switch {
	case end.kind == endCancelled:
		tr.awaitRestart(t)
	case end.interrupted:
		tr.worked = tr.worked || lasted
	case failed && !model.ExitedDuringUpdate(s.svc, t):
		// Resuming the update forgave the failure, but the slot has yet to show that the spec works.
		tr.forgiven = true
		tr.awaitRestart(t)
	default:
		if seenRunning(t) {
			tr.noteReady(t)
		}
		tr.worked = tr.worked || end.proof
		tr.reached = earliest(tr.reached, model.StateChangedAt(t))
		if failed {
			tr.failed = append(tr.failed, t)
		}
	}
}

func (tr *trial) noteReady(t *api.Task) {
	tr.worked = true
	tr.reached = earliest(tr.reached, model.RanAt(t))
}

// awaitRestart lets the ended task t stand for its replacement until the slot has created that.
func (tr *trial) awaitRestart(t *api.Task) {
	if wanted(t) {
		tr.starting = t
	}
}
