package verdict

import "time"

// Clock measures a time that can pause. The zero value has not started.
type Clock struct {
	// Since is its start, moved forward by its pauses. PausedAt is set during a pause.
	Since, PausedAt time.Time
}

// Set starts, pauses or resumes the clock. A pause keeps the time that has passed.
func (c *Clock) Set(now time.Time, runs bool) {
	if setBack := c.Since.After(now); setBack {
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

// Clocks measure how long a site has not passed.
type Clocks struct{ Error, Unavailable Clock }

// Delays are the reasons to give a site more time.
type Delays struct {
	// Paused is set while no failure counts, as during work on data.
	Paused bool
	// Starting is set if there is a sign that the task is still starting. A row that can mean that then lasts until
	// StartDeadline.
	Starting      bool
	StartDeadline time.Time
}

// Advance runs the clock of a row, and returns when that row becomes final. The time is zero during a pause.
func (c *Clocks) Advance(now time.Time, row Row, d Delays) time.Time {
	rule := row.rule()
	paused := d.Paused && rule.broken
	starting := d.Starting && rule.mayBeStart
	counts := rule.limit > 0 && !paused && !starting
	unavailable := row == NewMaintenance || row == NamedPageUnavailable
	c.Error.Set(now, counts && !unavailable)
	c.Unavailable.Set(now, counts && unavailable)
	switch {
	case rule.limit == 0:
		return now
	case paused:
		return time.Time{}
	case starting:
		return d.StartDeadline
	case unavailable:
		return c.Unavailable.Deadline(rule.limit)
	}
	return c.Error.Deadline(rule.limit)
}
