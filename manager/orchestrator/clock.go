package orchestrator

import (
	"time"

	"skep/model"
)

// Waits are measured from stored times. After the clock is set back, or a manager with a slower clock
// takes over, such a time can lie in the future, and how long ago it really was is unknown. The wait
// then starts again: it is neither skipped nor extended until the clock has caught up.

// maxClockSkew is the tolerated difference between manager clocks.
const maxClockSkew = time.Minute

// clockTolerance is how far a stored time may be ahead without the clock having been set back. A step
// reads the clock before it takes the store lock.
const clockTolerance = time.Second

// inFuture reports whether the clock was set back since at was stored.
func (p *planner) inFuture(at time.Time) bool { return at.Sub(p.env.Now) > clockTolerance }

// past returns the time from which to measure a wait that began at the stored time at. For a time in the
// future, that is when this leader first saw it there.
func (p *planner) past(at time.Time) time.Time {
	if noticed, ok := p.noticed[at.UnixNano()]; ok && !p.inFuture(noticed) {
		return noticed
	}
	if !p.inFuture(at) {
		return at
	}
	if p.noticed != nil { // nil in a planner that only reports
		p.noticed[at.UnixNano()] = p.env.Now
	}
	return p.env.Now
}

// rebaseDeadline moves the deadline of m to the present clock if that was set back since its task was
// last written. It reports whether it did.
func (p *planner) rebaseDeadline(m departure) bool {
	written := m.task.GetMeta().GetUpdatedAt().AsTime()
	if m.Deadline.IsZero() || !p.inFuture(written) {
		return false
	}
	move := m.Move
	move.Deadline = p.env.Now.Add(m.Deadline.Sub(written))
	p.out.Update(model.WithMove(m.task, move))
	return true
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// earliest returns the earlier of two times. A zero soFar means that there is none yet.
func earliest(soFar, at time.Time) time.Time {
	if soFar.IsZero() || at.Before(soFar) {
		return at
	}
	return soFar
}

// alarm is the earliest time at which a key needs another look. The zero value is never.
type alarm struct{ at time.Time }

func (a *alarm) set(at time.Time) { a.at = earliest(a.at, at) }

// wakeOn requeues k at the time of the alarm, if it is set.
func (p *planner) wakeOn(k key, a alarm) {
	if !a.at.IsZero() {
		p.out.WakeAt(k, a.at)
	}
}
