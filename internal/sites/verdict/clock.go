package verdict

import "time"

// Clock measures a time that can pause. The zero value has not started.
type Clock struct {
	// Since is its start, moved forward by its pauses. PausedAt is set during a pause.
	Since, PausedAt time.Time
}

// Set starts, pauses or resumes the clock. A pause keeps the time that has passed.
func (c *Clock) Set(now time.Time, runs bool) {
	setBack := c.Since.After(now)
	if setBack {
		*c = Clock{}
	}
	switch {
	case runs == c.runs():
	case runs:
		*c = Clock{Since: now.Add(-c.PausedAt.Sub(c.Since))}
	default:
		c.PausedAt = now
	}
}

func (c *Clock) runs() bool { return !c.Since.IsZero() && c.PausedAt.IsZero() }

// Deadline returns when the clock reaches a limit, or the zero time unless it runs.
func (c *Clock) Deadline(limit time.Duration) time.Time {
	if !c.runs() {
		return time.Time{}
	}
	return c.Since.Add(limit)
}

// Reached reports whether a deadline is set and has passed.
func Reached(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }
