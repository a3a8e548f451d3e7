package deploy

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/internal/state"
)

// This file keeps the deadline of a run. Short delays move it only in memory, because a new leader renews it anyway.

func (r *Run) expired() bool { return !r.now.Before(r.deadline) }

// setDeadline sets a deadline that has to be stored.
func (r *Run) setDeadline(deadline time.Time) {
	r.deadline = deadline
	r.record.Deadline = timestamppb.New(deadline)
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
	if previous.IsZero() || !r.hasDefaultTimeout() {
		return
	}
	if r.any((*service).sitsOutDelay) {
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
