package readiness

import (
	"cmp"
	"time"

	"skep/internal/health/verdict"
	"skep/internal/state"
	"skep/model"
)

const (
	// Docker's defaults for a health check.
	defaultInterval, defaultRetries = 30 * time.Second, 3
	maxRetryTime                    = 365 * 24 * time.Hour
)

// engineWaitsTooLong reports whether the user has written a start period, after which the engine counts raised retries.
func (c candidate) engineWaitsTooLong() bool {
	period := c.task.GetSpec().GetContainer().GetHealthcheck().GetStartPeriod().AsDuration()
	return state.CheckRetries(c.task) > 0 && period > 0 && !state.LeaderTimesCheck(c.task)
}

// limit returns how long the task may wait, and whether the user has written that. It is 0 if the engine enforces it.
func (c candidate) limit(awaited state.Awaited) (limit time.Duration, written bool) {
	check := c.task.GetSpec().GetContainer().GetHealthcheck()
	label, period := state.UpdateDeadline(c.service.GetSpec()), check.GetStartPeriod().AsDuration()
	switch {
	case awaited == state.ForCheck && !state.LeaderTimesCheck(c.task) && !c.engineWaitsTooLong():
		return 0, true
	case awaited == state.ForCheck: // like an engine, the leader counts the retries after the start period
		retries := max(cmp.Or(check.GetRetries(), defaultRetries), 1)
		interval := min(cmp.Or(check.GetInterval().AsDuration(), defaultInterval), maxRetryTime/time.Duration(retries))
		return max(label, period+time.Duration(retries)*interval), c.engineWaitsTooLong()
	}
	return verdict.StartLimit(c.service.GetSpec(), c.task.GetSpec(), c.hasCheck())
}

// withDeadline runs the clocks of a wait. All limits pause while the node is silent, and default ones during work on data.
func (c candidate) withDeadline(w state.Wait, r reading, now time.Time) state.Wait {
	start, clocks := verdict.Clock{Since: w.Since, PausedAt: w.PausedAt}, clocksOf(w)
	if clockSetBack := w.Since.After(now); clockSetBack || c.resumed(w, now) {
		start, clocks, w.Late = verdict.Clock{Since: now}, verdict.Clocks{}, false
	}
	if w.Late && r.sockets == nil {
		return w
	}
	silent := r.stalled || !c.engineReports()
	working := w.AtWork || c.serviceAtWork() != "" || r.sockets.GetPaused()
	if w.Late { // nothing gives it more time but a new limit
		silent, working, r.othersBusier = false, false, false
	}
	limit, written := c.limit(w.For)
	w.Deadline = time.Time{}
	if limit == 0 {
		return w
	}
	start.Set(now, !silent && (written || !working))
	startDeadline, row := start.Deadline(limit), c.rowOf(w, r)

	// A task without data of its own can migrate a database too.
	migrates := r.othersBusier && !verdict.Reached(startDeadline, now)
	answerDeadline := clocks.Advance(now, row, verdict.Delays{
		Paused:   silent || working || migrates || c.awaitsOtherChange(w),
		Starting: written || r.busy || row == verdict.NoAnswer || c.anyBusy(), StartDeadline: startDeadline,
	})
	switch {
	case row == verdict.NoAnswer, r.unanswered >= verdict.SilenceLimit:
		w.Deadline = startDeadline
	case row.Fails() && written:
		w.Deadline = earliest(answerDeadline, startDeadline)
	case row.Fails():
		w.Deadline = answerDeadline
	case w.For != state.ForAnswer:
		w.Deadline = startDeadline
	}
	w.Since, w.PausedAt = start.Since, start.PausedAt
	w.FirstError, w.ErrorPausedAt = clocks.Error.Since, clocks.Error.PausedAt
	w.First503, w.Paused503 = clocks.Unavailable.Since, clocks.Unavailable.PausedAt
	return w
}

// awaitsOtherChange reports whether a good answer may need a service that is not ready yet.
func (c candidate) awaitsOtherChange(w state.Wait) bool {
	return w.For == state.ForAnswer && c.pendingChange() != ""
}

// resumed reports whether the update of a late task has been resumed, which gives the task its time again.
func (c candidate) resumed(w state.Wait, now time.Time) bool {
	if !w.Late || !model.Updating(c.service) {
		return false
	}
	resumedAt := c.service.GetUpdateStatus().GetStartedAt().AsTime()
	return resumedAt.After(w.Deadline) && !resumedAt.After(now)
}

func clocksOf(w state.Wait) verdict.Clocks {
	return verdict.Clocks{
		Error:       verdict.Clock{Since: w.FirstError, PausedAt: w.ErrorPausedAt},
		Unavailable: verdict.Clock{Since: w.First503, PausedAt: w.Paused503},
	}
}

// earliest ignores a deadline that is not set.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || verdict.Reached(b, a) {
		return b
	}
	return a
}
