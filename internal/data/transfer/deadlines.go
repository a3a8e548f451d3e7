package transfer

import (
	"time"
)

// Deadlines checks the time limits of phases during one call of a loop.
type Deadlines struct {
	Now time.Time
	// Next is the earliest checked deadline that has not passed, or zero. The loop must wake then.
	Next time.Time
}

// Expired reports whether a phase that began at since has lasted for limit.
func (d *Deadlines) Expired(since time.Time, limit time.Duration) bool {
	end := since.Add(limit)
	if !end.After(d.Now) {
		return true
	}
	if d.Next.IsZero() || end.Before(d.Next) {
		d.Next = end
	}
	return false
}
