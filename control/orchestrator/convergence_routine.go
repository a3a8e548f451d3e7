package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/internal/workload/taskhistory"
	"skep/model"
)

// routineStart is how long after its restart delay the next task of a worker may take to run. Until then, the slot
// does not keep its service from being converged.
const routineStart = time.Minute

// routineCountInheritedBy returns the number of routine exits that the new task t follows. last may be nil.
func routineCountInheritedBy(svc *api.Service, t, last *api.Task) int {
	if endingOf(svc, last).kind != endRoutine || !sameTaskSpec(t, last) {
		return 0
	}
	if taskhistory.RunTime(svc, last) > stableLifetime {
		return 1
	}
	return state.RoutineCount(last) + 1
}

// restartsRoutinely reports whether a slot is between a routine exit and the next run, and nothing holds that up.
// tasks is sorted oldest first.
func (c *convergence) restartsRoutinely(tasks []*api.Task) bool {
	last, earlier := tasks[len(tasks)-1], tasks[:len(tasks)-1]
	if !wanted(last) || c.outdated(last) {
		return false
	}
	if ended(last) {
		return endingOf(c.svc, last).kind == endRoutine && shouldReplace(c.svc, last, earlier)
	}
	if state.RoutineCount(last) == 0 || c.taskError(last) != "" {
		return false
	}
	waited := c.now.Sub(last.GetMeta().GetCreatedAt().AsTime())
	return waited < model.RestartDelay(c.svc, last)+routineStart
}
