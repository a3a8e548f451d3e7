package verdict

import "time"

// Deadline is when a wait ends, unless the facts change.
type Deadline struct {
	// At is zero during a pause.
	At time.Time
	// Reason explains a pause that holds something up, for the progress text.
	Reason string
}

// Timer measures how long a task has been starting, and how long its site has given errors or 503.
// The zero value has not started.
type Timer struct{ Start, Error, Unavailable Clock }

// Advance runs or pauses the clocks, and returns the first deadline among the limits that apply. If none does, that is now.
func (t *Timer) Advance(now time.Time, l Limits) Deadline {
	t.Start.Set(now, l.Start.Runs)
	t.Error.Set(now, l.Error.Runs)
	t.Unavailable.Set(now, l.Unavailable.Runs)
	if !l.Start.Applies && !l.Error.Applies && !l.Unavailable.Applies {
		return Deadline{At: now}
	}
	at := Earliest(l.Start.deadline(t.Start), Earliest(l.Error.deadline(t.Error), l.Unavailable.deadline(t.Unavailable)))
	overdue := Reached(t.Start.Since.Add(l.Start.Length), now)
	if at.IsZero() && (l.ReportsPause || overdue) {
		return Deadline{Reason: l.Pause}
	}
	return Deadline{At: at}
}

// deadline returns when a clock reaches the term, or the zero time if it pauses or the term does not apply.
func (t Term) deadline(c Clock) time.Time {
	if !t.Applies {
		return time.Time{}
	}
	return c.Deadline(t.Length)
}

// Earliest returns the first of two deadlines. It ignores one that is not set.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || Reached(b, a) {
		return b
	}
	return a
}
