package verdict

import "time"

// Facts are what is known about a new task and its site at one moment.
type Facts struct {
	Row Row
	// StartLimit is how long the task may take to start.
	StartLimit Limit
	// Held is set until the task counts as ready. Afterwards, only its site is timed.
	Held bool
	// Starting is set while a held task lacks its port or its health check, or cannot be asked for an answer.
	Starting bool
	// FirstBoot is set if a site that had no visitors to lose looks like a slow start.
	FirstBoot bool
	// Busy is set while the task, or another new one with data, is busy.
	Busy bool
	// Migrating is set while another service does more work on data than usual, which a held task may have caused.
	Migrating bool

	// Silent is set while a node or the proxy does not respond, and Frozen while the task's container is paused.
	Silent, Frozen bool
	// Pending names a starting service that a good answer may need, and AtWork one that is at work on its data.
	Pending, AtWork string
}

// hasStartLimit reports whether the task may still be starting. Otherwise it has the limit of its row.
func (f Facts) hasStartLimit() bool {
	switch {
	case f.Starting:
		return true
	case !f.Row.Fails():
		return false
	case f.Held && f.Row == NoAnswer: // the old task serves meanwhile
		return true
	case f.Migrating:
		return true
	case f.Row.rule().mayBeStart:
		return f.Busy || f.FirstBoot || f.StartLimit.Written
	}
	return false
}

// pause returns why the limits pause, or "".
func (f Facts) pause() string {
	switch {
	case f.Silent:
		return "a node or the proxy is slow to respond"
	case f.Frozen:
		return "its container is paused"
	case f.AtWork != "":
		return f.AtWork + " is at work on its data"
	case f.Pending != "":
		return f.Pending + " is not ready yet"
	}
	return ""
}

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

// Advance runs the clocks that the facts call for, and returns the deadline. That of a row which passes at once is now.
func (t *Timer) Advance(now time.Time, f Facts) Deadline {
	pause, hasStartLimit, rowLimit := f.pause(), f.hasStartLimit(), f.Row.rule().limit

	// A limit that the user wrote bounds the whole wait of a held task. Only silence pauses it.
	bounded := f.Held && f.StartLimit.Written
	t.Start.Set(now, pause == "" || bounded && !f.Silent)
	start := t.Start.Deadline(f.StartLimit.Length)

	clock, other := &t.Error, &t.Unavailable
	if f.Row == NewMaintenance || f.Row == NamedPageUnavailable {
		clock, other = other, clock
	}
	rowPaused := pause != "" && f.Row.Fails()
	clock.Set(now, rowLimit > 0 && !rowPaused && !hasStartLimit)
	other.Set(now, false)

	var at time.Time
	switch {
	case hasStartLimit:
		at = start
	case rowLimit == 0:
		at = now
	case bounded && f.Row.Fails():
		at = earliest(clock.Deadline(rowLimit), start)
	default:
		at = clock.Deadline(rowLimit)
	}
	overdue := Reached(t.Start.Since.Add(f.StartLimit.Length), now)
	holdsUp := f.Silent || f.Row.Fails() || overdue
	if at.IsZero() && holdsUp {
		return Deadline{Reason: pause}
	}
	return Deadline{At: at}
}

// earliest ignores a deadline that is not set.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || Reached(b, a) {
		return b
	}
	return a
}
