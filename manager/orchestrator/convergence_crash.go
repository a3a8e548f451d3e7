package orchestrator

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
)

const (
	// crashLoopExits is how many consecutive exits in one slot count as a crash loop.
	crashLoopExits = 3
	// stableLifetime is how long a task must last for its exit not to be part of a crash loop.
	stableLifetime = taskhistory.StableRunTime
	// minProbation is the shortest time that a task must run to end a crash loop.
	minProbation = taskhistory.MinRecovery
)

// crashSeries is the current series of exits in a slot.
type crashSeries struct {
	count int
	// latest is the task that exited last. It is nil if there is none, or if the reaper has deleted it.
	latest *api.Task
	// longest is the longest lifetime below stableLifetime among the tasks that are still stored.
	longest time.Duration
}

// crashSeriesOf returns the series that ends with the last of tasks, or just before it if that task has
// not exited or was cancelled. tasks is sorted oldest first.
func crashSeriesOf(svc *api.Service, tasks []*api.Task) crashSeries {
	last, recorded := tasks[len(tasks)-1], 0
	switch end := endingOf(svc, last); {
	case !ended(last), end.kind == endCancelled:
		tasks, recorded = tasks[:len(tasks)-1], state.Crashes(last)
	case end.crash():
		recorded = crashesUpTo(svc, last)
	}
	var s crashSeries
	next := last
	for _, t := range slices.Backward(tasks) {
		beforeGap := state.Crashes(next) > state.Crashes(t)+1
		if beforeGap && s.latest != nil {
			break // the reaper keeps the first failure, which says nothing about how long the recent tasks last
		}
		inherited := next != t && state.Crashes(next) > 0
		next = t
		crashed := endingOf(svc, t).crash()
		if !crashed && inherited {
			continue // it was evicted in the middle of the series
		}
		if !crashed || !sameTaskSpec(t, last) {
			break
		}
		s.latest = cmp.Or(s.latest, t)
		if replacementRejected(t) {
			break
		}
		s.count++
		lived := taskhistory.RunTime(svc, t)
		if lived > stableLifetime {
			break
		}
		s.longest = max(s.longest, lived)
	}
	// The recorded count outlives the history, and the history covers the tasks of an older manager.
	s.count = max(s.count, recorded)
	return s
}

// replacementRejected reports whether an update created t to replace another task, and its node rejected it, as for
// a missing image. That says nothing about how long a later task will run.
func replacementRejected(t *api.Task) bool {
	return state.Replaces(t) != "" && t.GetStatus().GetState() == api.TaskState_REJECTED
}

// crashesUpTo returns the length of the series of exits that ends with that of t.
func crashesUpTo(svc *api.Service, t *api.Task) int {
	if taskhistory.RunTime(svc, t) > stableLifetime {
		return 1
	}
	return state.Crashes(t) + 1
}

// crashesInheritedBy returns the length of the series that a new task continues. An eviction interrupts
// no series, unless the evicted task had lasted. history is the rest of the slot, oldest first.
func crashesInheritedBy(now time.Time, svc *api.Service, t *api.Task, history []*api.Task) int {
	last := lastOccupant(history)
	switch {
	case last == nil, model.Job(svc.GetSpec()), replacementRejected(last), !sameTaskSpec(t, last):
		return 0
	case endingOf(svc, last).kind == endRoutine:
		return 0
	case endingOf(svc, last).attempt:
		return crashesUpTo(svc, last)
	case state.Crashes(last) == 0, endingOf(svc, last).kind == endStackStopped:
		return 0
	}
	var lived time.Duration
	if runs(last) {
		lived = now.Sub(model.StateChangedAt(last))
	} else if ended(last) {
		lived = taskhistory.RunTime(svc, last)
	}
	if lived >= crashSeriesOf(svc, history[:slices.Index(history, last)+1]).probation() {
		return 0
	}
	return state.Crashes(last)
}

// sameTaskSpec ignores changes to the rest of the service, such as its labels or number of replicas.
func sameTaskSpec(a, b *api.Task) bool { return model.SameTask(a.GetSpec(), b.GetSpec()) }

func (s crashSeries) isLoop() bool { return s.count >= crashLoopExits }

// probation returns how long the next task must run to show that it does not share the fate of the series.
func (s crashSeries) probation() time.Duration {
	return min(max(2*s.longest, minProbation), stableLifetime)
}

func (s crashSeries) String() string {
	// A program may also exit with status 0 when it is stopped for failing its health check.
	if completed(s.latest) && !state.Unhealthy(s.latest) {
		return fmt.Sprintf("it exited %d times in a row; for one-off work use 'swarmctl job run'", s.count)
	}
	return fmt.Sprintf("it failed %d times in a row", s.count)
}

// noteRestarted counts the exits that preceded the running task t until t has lasted. Until then, a crash
// loop is not over: a task that dies seconds after each start is running for much of the time.
func (c *convergence) noteRestarted(t *api.Task, slot []*api.Task) {
	age := c.now.Sub(model.StateChangedAt(t))
	// If the clock was set back, the age is unknown. The next crash gives the slot a new start time.
	if c.job || age >= stableLifetime || age < -maxClockSkew {
		return
	}
	if len(slot) == 1 && state.Crashes(t) == 0 {
		return
	}
	crashes := crashSeriesOf(c.svc, slot[:slices.Index(slot, t)+1])
	if age >= crashes.probation() {
		return
	}
	c.Restarts += uint64(crashes.count)
	switch {
	case crashes.isLoop():
		c.unproven = true
		c.fail(cmp.Or(crashes.latest, t),
			fmt.Sprintf("%s, and its new task has yet to last %s", crashes, crashes.probation().Round(time.Second)))
	case max(age, 0) < min(2*crashes.longest, minProbation): // it may be the start of a loop
		c.unproven = true
		c.noteProblem(crashes.latest)
	}
}
