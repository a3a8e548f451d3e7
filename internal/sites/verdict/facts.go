package verdict

import "time"

// Facts are what is known about a new task and its site at one moment. Callers state them as they are, and only
// [LimitsOf] decides what they mean.
type Facts struct {
	Row Row
	// StartLimit is how long the task may take to start.
	StartLimit Limit

	// Held is set until the task counts as ready. Afterwards, only its site is timed.
	Held bool
	// Starting is set while a held task lacks its port or its health check, and shows no mistake.
	Starting bool
	// Unaskable is set once the nodes have failed for SilenceLimit to send the request to a held task.
	Unaskable bool
	// Late is set once a held task has missed a deadline, and StartUsedUp if it has also had all of its StartLimit.
	Late, StartUsedUp bool

	// FirstBoot is set if a site that had no visitors to lose looks like a slow start.
	FirstBoot bool
	// GuestMayStart is set if a site in a shared network looks like a service that is still starting there.
	GuestMayStart bool
	// OutOfTime is set once the timeout of the site's deploy has expired.
	OutOfTime bool

	// MayMigrate is set if the answer may come from a new third-party image with data.
	MayMigrate bool
	// OnlyOwnCodeChanged is set if a site that worked has new code of its owner, and nothing that it may need has restarted.
	OnlyOwnCodeChanged bool

	// Busy is set while the task, or another new one with data, is busy. OthersBusy is set while any other service with data is.
	Busy, OthersBusy bool
	// Migrating is set while another service does more work on data than usual, which a held task may have caused.
	Migrating bool

	// Silent is set while a node or the proxy does not respond, and RouteStale while a slow proxy has yet to notice a change.
	Silent, RouteStale bool
	// Frozen is set while the task's container is paused.
	Frozen bool
	// Restoring is set while a restore interrupts the site.
	Restoring bool
	// Unconverged is set while the site's deploy waits for a service.
	Unconverged bool
	// Pending names a starting service that a good answer may need, and AtWork one that is at work on its data.
	Pending, AtWork string
}

// Limits says which limits apply to a set of facts, and which of them pause.
type Limits struct {
	// Start limits the whole start, Error the time for which a site fails, and Unavailable that for which it answers 503.
	Start, Error, Unavailable Term
	// Pause is why a clock does not run, or "". ReportsPause is set if that is worth saying even before the start is overdue.
	Pause        string
	ReportsPause bool
}

// Term is one of those limits.
type Term struct {
	Length time.Duration
	// Runs is set while time counts towards it, and Applies if the wait ends once it is reached.
	Runs, Applies bool
}

// LimitsOf returns the limits for a set of facts. If none applies, the row passes at once.
func LimitsOf(f Facts) Limits {
	l := Limits{Pause: f.pause(), ReportsPause: f.unreachable() || f.Row.Fails()}
	l.Start = Term{Length: f.StartLimit.Length, Runs: l.Pause == ""}

	// A limit that the user wrote bounds the whole wait of a held task. Only silence pauses it.
	bounded := f.Held && f.StartLimit.Written
	if bounded && !f.unreachable() {
		l.Start.Runs = true
	}
	if f.mayBeStarting() {
		l.Start.Applies = true
		return l
	}
	length := f.rowLength()
	if length == 0 {
		return l
	}
	ofRow := Term{Length: length, Runs: true, Applies: true}
	if f.Row.Fails() { // a maintenance page passes in the end, so nothing pauses its limit
		ofRow.Runs = l.Pause == ""
		l.Start.Applies = bounded
	}
	if f.Row == NewMaintenance || f.Row == Unavailable {
		l.Unavailable = ofRow
	} else {
		l.Error = ofRow
	}
	return l
}

func (f Facts) rowLength() time.Duration {
	if f.mayShowMigration() {
		return MigrationLimit
	}
	return f.Row.rule().limit
}

func (f Facts) mayShowMigration() bool {
	isMigrationPage := f.Row == ServerError || f.Row == Unavailable
	return f.MayMigrate && isMigrationPage && !f.OutOfTime
}

// BlamesOwnCode reports whether a 500 of the task itself has the [OwnErrorLimit]. A task that is busy, or for which the
// user has written a limit, may still be warming up.
func (f Facts) BlamesOwnCode() bool {
	mayWarmUp := f.Busy || f.StartLimit.Written
	return f.OnlyOwnCodeChanged && !mayWarmUp && f.pause() == ""
}

// mayBeStarting reports whether the task has the limit of a start. Otherwise it has that of its row. The first row that
// matches decides.
func (f Facts) mayBeStarting() bool {
	switch {
	case f.OutOfTime:
		return false
	case f.Starting, f.Unaskable, f.GuestMayStart:
		return true
	case f.StartUsedUp: // it must not get the limit of its row in addition
		return true
	case !f.Row.Fails():
		return false
	case f.mayShowMigration() && f.StartLimit.Length <= MigrationLimit: // its row has the longer limit
		return false
	case f.Held && f.Row == NoAnswer: // the old task serves meanwhile
		return true
	case f.Row.rule().mayBeStart && (f.FirstBoot || f.StartLimit.Written):
		return true
	case f.Late: // no work gives it more time
		return false
	case f.Migrating:
		return true
	case f.Row == OtherPort && f.OthersBusy: // the new port may be an additional one, and the site's may follow a migration
		return true
	}
	return f.Row.rule().mayBeStart && f.Busy
}

// pause returns why the limits pause, or "". The first row that matches decides.
func (f Facts) pause() string {
	switch {
	case f.Late, f.OutOfTime:
		return ""
	case f.unreachable():
		return "a node or the proxy is slow to respond"
	case f.Frozen:
		return "its container is paused"
	case f.Restoring:
		return "a restore of its data has yet to end"
	case f.Unconverged:
		return "a service has not converged"
	case f.AtWork != "":
		return f.AtWork + " is at work on its data"
	case f.Pending != "":
		return f.Pending + " is not ready yet"
	}
	return ""
}

// unreachable reports whether the row may be out of date through no fault of the task.
func (f Facts) unreachable() bool { return f.Silent || f.RouteStale }
