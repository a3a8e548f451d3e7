package deploy

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/internal/state"
)

// This file keeps the deadline of a run. A timeout that the user has chosen never pauses. The default one leaves out
// short delays, which move the deadline only in memory, and pauses for slow stops, whose start and end are stored.

func (r *Run) expired() bool { return !r.paused() && !r.now.Before(r.deadline) }

func (r *Run) paused() bool { return r.record.PausedAt != nil }

// deadlineAt returns the deadline that the run has if a pause ends now.
func (r *Run) deadlineAt(now time.Time) time.Time {
	if !r.paused() {
		return r.deadline
	}
	left := r.deadline.Sub(r.record.PausedAt.AsTime())
	return now.Add(min(left, r.record.Options.GetTimeout().AsDuration())) // a new leader may have renewed it during the pause
}

// setDeadline sets a deadline that has to be stored, and ends a pause.
func (r *Run) setDeadline(deadline time.Time) {
	r.deadline = deadline
	r.record.Deadline = timestamppb.New(deadline)
	r.record.PausedAt = nil
}

// updatePause starts or ends the pause for a slow stop.
func (r *Run) updatePause() {
	pauses := r.shouldPause()
	if pauses == r.paused() {
		return
	}
	if pauses {
		r.record.PausedAt = timestamppb.New(r.now)
	} else {
		r.setDeadline(r.deadlineAt(r.now))
	}
}

func (r *Run) shouldPause() bool {
	if !r.hasDefaultTimeout() || r.expired() {
		return false
	}
	// If a site has to wait for the stop, the timeout is all that limits its outage.
	return r.awaitsSlowStop() && !r.workingSiteFails()
}

// renewTimeout gives the run its whole timeout from a time on, because the time without a leader must not count.
func (r *Run) renewTimeout(from time.Time) {
	deadline := from.Add(r.record.Options.GetTimeout().AsDuration())
	if deadline.After(r.deadline) && !r.hurried() {
		r.deadline = deadline
	}
}

// hasDefaultTimeout is false if the user has chosen the timeout, which then never pauses.
func (r *Run) hasDefaultTimeout() bool { return r.record.Options.GetExemptStopDelays() }

// exemptDelays keeps the time since the previous observation from counting, if a service sits out a delay.
func (r *Run) exemptDelays(previous time.Time) {
	if !r.hasDefaultTimeout() || r.paused() {
		return
	}
	if !previous.IsZero() && r.any((*service).sitsOutDelay) {
		r.deadline = r.deadline.Add(r.now.Sub(previous))
	}
}

// sitsOutDelay reports whether s is in a wait that ends by itself: a stop delay, the wait for a proxy's new route, or that
// for a port which its new version may never open.
func (s *service) sitsOutDelay() bool {
	if !s.state().watched() {
		return false
	}
	awaitsAnyPort := func(w state.Wait) bool { return w.For == state.ForAnyPort && !w.Deadline.IsZero() }
	return s.progress.Delayed || s.awaitsProxy() || s.anyTask(awaitsAnyPort)
}
