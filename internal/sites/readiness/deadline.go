package readiness

import (
	"cmp"
	"time"

	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// engineWaitsTooLong reports whether the user has written a start period, after which the engine counts raised retries.
func (c candidate) engineWaitsTooLong() bool {
	if c.isSiteWithRaisedRetries() {
		return false // the leader counts its failures instead; see failsTrial
	}
	period := c.task.GetSpec().GetContainer().GetHealthcheck().GetStartPeriod().AsDuration()
	return state.CheckRetries(c.task) > 0 && period > 0 && !state.LeaderTimesCheck(c.task)
}

// limit returns how long the task may wait. Its length is 0 if the engine enforces it.
func (c candidate) limit(awaited state.Awaited) verdict.Limit {
	if awaited != state.ForCheck {
		return verdict.StartLimit(c.service.GetSpec(), c.task.GetSpec(), c.hasCheck())
	}
	if !state.LeaderTimesCheck(c.task) && !c.engineWaitsTooLong() {
		return verdict.Limit{Written: true}
	}
	// Like an engine, the leader counts the retries after the start period.
	check := c.task.GetSpec().GetContainer().GetHealthcheck()
	length := max(state.UpdateDeadline(c.service.GetSpec()), check.GetStartPeriod().AsDuration()+state.RetryTime(check))
	return verdict.Limit{Length: length, Written: c.engineWaitsTooLong()}
}

// facts returns what is known about a task that is not ready yet.
func (c candidate) facts(w state.Wait, r reading) verdict.Facts {
	f := verdict.Facts{
		Row: c.rowOf(w, r), StartLimit: c.limit(w.For), Held: true, Late: w.Late,
		Starting:   c.isStarting(w, r),
		Unaskable:  r.unanswered >= verdict.SilenceLimit,
		Busy:       r.busy || c.anyBusy(),
		OthersBusy: r.othersBusy,
		Migrating:  r.othersWrite,
		MayMigrate: c.partOf(c.deploy()).GetMayMigrate(),
		Silent:     r.stalled || !c.engineReports(),
		Frozen:     r.sockets.GetPaused(),
		AtWork:     c.serviceAtWork(),
	}
	if w.AtWork {
		f.AtWork = cmp.Or(f.AtWork, store.NameOf(c.service))
	}
	if w.For == state.ForAnswer {
		f.Pending = c.pendingChange()
	}
	return f
}

// isStarting reports whether the task awaits its health check or its port, and shows no mistake.
func (c candidate) isStarting(w state.Wait, r reading) bool {
	return w.For != "" && w.For != state.ForAnswer && !c.rowOf(w, r).Fails()
}

// withDeadline runs the timer of a wait.
func (c candidate) withDeadline(w state.Wait, r reading, now time.Time) state.Wait {
	timer := timerOf(w)
	clockSetBack := w.Since.After(now)
	if clockSetBack || c.resumed(w, now) {
		timer = verdict.Timer{Start: verdict.Clock{Since: now}}
		w.Late = false
	}
	if w.Late && r.sockets == nil {
		return w
	}
	w.Deadline, w.Pause = time.Time{}, ""
	f := c.facts(w, r)
	if f.StartLimit.Length == 0 {
		return w
	}
	f.StartUsedUp = w.Late && verdict.Reached(timer.Start.Deadline(f.StartLimit.Length), now)
	limits := verdict.LimitsOf(f)
	deadline := timer.Advance(now, limits)
	if limits.Start.Applies || f.Row.Fails() { // otherwise the task is about to pass
		w.Deadline, w.Pause = deadline.At, deadline.Reason
	}
	w.Since, w.PausedAt = timer.Start.Since, timer.Start.PausedAt
	w.FirstError, w.ErrorPausedAt = timer.Error.Since, timer.Error.PausedAt
	w.First503, w.Paused503 = timer.Unavailable.Since, timer.Unavailable.PausedAt
	return w
}

// resumed reports whether the update of a late task has been resumed, which gives the task its time again.
func (c candidate) resumed(w state.Wait, now time.Time) bool {
	if !w.Late || !model.Updating(c.service) {
		return false
	}
	resumedAt := c.service.GetUpdateStatus().GetStartedAt().AsTime()
	return resumedAt.After(w.Deadline) && !resumedAt.After(now)
}

func timerOf(w state.Wait) verdict.Timer {
	return verdict.Timer{
		Start:       verdict.Clock{Since: w.Since, PausedAt: w.PausedAt},
		Error:       verdict.Clock{Since: w.FirstError, PausedAt: w.ErrorPausedAt},
		Unavailable: verdict.Clock{Since: w.First503, PausedAt: w.Paused503},
	}
}
