package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/service/taskhistory"
	"skep/internal/state"
	"skep/model"
)

const (
	// regularExits is how many routine exits in a row show that they are a worker's habit. A database that is stopped
	// once also exits with status 0, and its service must not count as converged until it runs again.
	regularExits = 2
	// routineStart is how long after its restart delay the next task of such a worker may take to run. Until then,
	// the slot does not keep its service from being converged.
	routineStart = time.Minute
)

// routineCountInheritedBy returns the number of routine exits that the new task t follows. last may be nil.
func routineCountInheritedBy(svc *api.Service, t, last *api.Task) int {
	if last == nil || !sameTaskSpec(t, last) {
		return 0
	}
	return routineExitsUpTo(svc, last)
}

// routineExitsUpTo returns the length of the series of routine exits that ends with t, or 0.
func routineExitsUpTo(svc *api.Service, t *api.Task) int {
	if endingOf(svc, t).kind != endRoutine {
		return 0
	}
	if taskhistory.RunTime(svc, t) > stableLifetime {
		return 1
	}
	return state.RoutineCount(t) + 1
}

// followsRegularExits reports whether t is the next run of a worker that keeps exiting by design.
func followsRegularExits(t *api.Task) bool { return state.RoutineCount(t) >= regularExits }

// restartsRoutinely reports whether a slot is between two runs of such a worker, and nothing holds that up.
// tasks is sorted oldest first.
func (c *convergence) restartsRoutinely(tasks []*api.Task) bool {
	last, earlier := tasks[len(tasks)-1], tasks[:len(tasks)-1]
	if !wanted(last) || c.outdated(last) {
		return false
	}
	if ended(last) {
		return routineExitsUpTo(c.svc, last) >= regularExits && shouldReplace(c.svc, last, earlier)
	}
	if !followsRegularExits(last) || c.taskError(last) != "" {
		return false
	}
	waited := c.now.Sub(last.GetMeta().GetCreatedAt().AsTime())
	return waited < model.RestartDelay(c.svc, last)+routineStart
}
