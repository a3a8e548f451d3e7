package orchestrator

import (
	"slices"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/loop"
)

// Waits returns what a task with desired state READY is waiting for: a predecessor to stop, or the end
// of the restart delay. Both results are zero if it is not waiting.
func Waits(s *store.Snapshot, t *api.Task, now time.Time) (other *api.Task, until time.Time) {
	svc, ok := s.Services.Get(t.GetServiceId())
	if !ok || !startIsDeferred(t) {
		return nil, time.Time{}
	}
	p, others := &planner{orchestrator: &orchestrator{}, env: &loop.Env{Now: now}, s: s}, predecessors(svc, t, Before(s, t))
	if i := slices.IndexFunc(others, hasToMove); i >= 0 && !p.moveOverlaps(svc, others[i]) {
		return others[i], time.Time{}
	}
	start, known := p.startsAt(svc, others)
	switch {
	case !known:
		return others[slices.IndexFunc(others, p.inTheWay)], time.Time{}
	case start.After(now):
		return nil, start
	}
	return nil, time.Time{}
}

// GivenUp reports whether t failed or was evicted, is the newest task of its slot, and will not be
// replaced under the restart policy.
func GivenUp(s *store.Snapshot, t *api.Task) bool {
	svc, ok := s.Services.Get(t.GetServiceId())
	return ok && countsFor(svc, t) && givenUp(svc, t, Before(s, t))
}

func givenUp(svc *api.Service, t *api.Task, others []*api.Task) bool {
	switch {
	case slices.ContainsFunc(others, func(o *api.Task) bool { return occupies(o) && model.ByCreation(o, t) > 0 }):
		return false
	case endingOf(svc, t).attempt:
	case wanted(t), slices.ContainsFunc(others, wanted), model.IsGlobal(svc.GetSpec()): // a global task returns with its node
		return false
	}
	return !ranToCompletion(svc, t) && !shouldReplace(svc, t, others)
}

// Before returns the other tasks in the slot of t, oldest first.
func Before(s *store.Snapshot, t *api.Task) []*api.Task {
	svc, ok := s.Services.Get(t.GetServiceId())
	if !ok {
		return nil
	}
	v := &view{global: map[string]bool{}}
	v.setMode(svc.GetId(), svc)
	return without((&planner{s: s}).slotTasks(key{id: svc.GetId(), slot: v.slotOf(t)}), t)
}
