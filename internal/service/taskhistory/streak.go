package taskhistory

import (
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

const (
	// StableRunTime is how long a task must run for its exit not to continue a streak of failures.
	StableRunTime = 10 * time.Minute
	// MinRecovery is the shortest run that can count as a recovery from a streak.
	MinRecovery = 30 * time.Second
)

// RunTime estimates how long an exited task ran. A task is created before its restart delay.
func RunTime(svc *api.Service, t *api.Task) time.Duration {
	return lifetime(t) - model.RestartDelay(svc, t)
}

// FirstFailure returns the task that began a slot's current streak of failures, or nil. Its log usually has the cause,
// so a forced restart that does not help continues the streak. slot must be in the order of [Sort].
func FirstFailure(svc *api.Service, slot []*api.Task) *api.Task {
	var first *api.Task
	for _, t := range slot {
		if first != nil && (!repeats(first, t) || recovered(svc, first, t)) {
			first = nil
		}
		failed := t.GetStatus().GetState() == api.TaskState_FAILED && model.EndedByItself(t)
		if first == nil && failed {
			first = t
		}
	}
	return first
}

// repeats reports whether t is only another attempt at the spec of first. The reaper must delete no other kind of task
// while it keeps first: the orchestrator would then fall back to a spec that was rejected or superseded since.
func repeats(first, t *api.Task) bool {
	rejected := t.GetStatus().GetState() == api.TaskState_REJECTED && model.EndedByItself(t)
	if t.GetSpec() == nil || rejected {
		return false
	}
	spec := model.Shallow(t.GetSpec())
	spec.ForceUpdate = first.GetSpec().GetForceUpdate()
	return model.SameTask(first.GetSpec(), spec)
}

// recovered reports whether t, before it ended, had clearly got past the fault of first.
func recovered(svc *api.Service, first, t *api.Task) bool {
	if !model.Terminal(t.GetStatus().GetState()) || t.GetNodeId() == "" {
		return false
	}
	if state.RoutineExit(t) {
		return true
	}
	return RunTime(svc, t) > min(max(2*RunTime(svc, first), MinRecovery), StableRunTime)
}
