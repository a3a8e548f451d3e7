package schedule

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/sys/cron"
)

const (
	// keptRuns limits the runs in a record and, separately, the entries for times without a run.
	keptRuns = 5
	// maxMissed limits the times that are counted after an outage.
	maxMissed = 10_000
)

// Timetable advances the record of a scheduled job, or that of the backups, past the scheduled times.
type Timetable struct {
	*skep.JobSchedule
	// Times is nil if the expression is invalid.
	Times *cron.Schedule
	// CatchUp is how late a scheduled time may start its run.
	CatchUp time.Duration
}

// ContinueFrom passes over all scheduled times up to now.
func (t Timetable) ContinueFrom(now time.Time) {
	if t.HandledUntil == nil || now.After(t.HandledUntil.AsTime()) {
		t.HandledUntil = timestamppb.New(now)
	}
	t.NextAt = nil
	if t.Times != nil && !t.Suspended {
		if next := t.Times.Next(t.HandledUntil.AsTime()); !next.IsZero() {
			t.NextAt = timestamppb.New(next)
		}
	}
}

// Take returns the scheduled time for which a run must start now, or the zero time. It records the times that start
// none, and continues from now. busy means that a run is in progress.
func (t Timetable) Take(now time.Time, busy bool) time.Time {
	if t.NextAt == nil || t.NextAt.AsTime().After(now) {
		return time.Time{}
	}
	defer t.ContinueFrom(now)
	if t.Times == nil {
		return time.Time{}
	}
	latest, missed := t.Passed(now)
	t.pass(skep.JobRun_MISSED, t.NextAt.AsTime(), missed)
	if busy && !latest.IsZero() {
		t.pass(skep.JobRun_SKIPPED, latest, 1)
		return time.Time{}
	}
	return latest
}

// Passed returns the latest time from NextAt to now, unless it is too late for a run, and counts the others.
func (t Timetable) Passed(now time.Time) (latest time.Time, others uint64) {
	first := t.NextAt.AsTime()
	due := func(at time.Time) bool { return !at.IsZero() && !at.After(now) }
	for at := t.Times.Next(now.Add(-t.CatchUp - time.Second)); due(at); at = t.Times.Next(at) {
		if !at.Before(first) {
			latest = at
		}
	}
	for at := first; due(at) && !at.Equal(latest) && others < maxMissed; at = t.Times.Next(at) {
		others++
	}
	return latest, others
}

// pass records n scheduled times that start no run.
func (t Timetable) pass(why skep.JobRun_Result, first time.Time, n uint64) {
	switch {
	case n == 0:
	case len(t.Runs) > 0 && t.Runs[0].Result == why:
		t.Runs[0].Times += n
	default:
		Add(t.JobSchedule, &skep.JobRun{Result: why, ScheduledAt: timestamppb.New(first), Times: n})
	}
}

// Add puts an entry first, and drops the oldest ones other than the last failure.
func Add(j *skep.JobSchedule, entry *skep.JobRun) {
	var runs, passes, failures int
	j.Runs = slices.DeleteFunc(slices.Insert(j.Runs, 0, entry), func(run *skep.JobRun) bool {
		if run.StartedAt == nil {
			passes++
			return passes > keptRuns
		}
		runs++
		if Failed(run) {
			failures++
		}
		lastFailure := Failed(run) && failures == 1
		return runs > keptRuns && !lastFailure
	})
}
