package taskhistory

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

// Append makes the new task t sort after the tasks of its slot in [model.ByCreation]. That takes a label
// only if the clock is behind one of them.
func Append(slot []*api.Task, t *api.Task, now time.Time) {
	if len(slot) == 0 {
		return
	}
	if newest := state.Order(slices.MaxFunc(slot, model.ByCreation)); newest.After(now) {
		state.SetOrder(t, newest.Add(time.Nanosecond))
	}
}

// Sort orders the tasks of a slot by their last change of state. If the clock went back during their
// lives, those times cannot be compared, and it orders them by creation.
func Sort(slot []*api.Task) {
	slices.SortFunc(slot, model.ByCreation)
	if !slices.ContainsFunc(slot, sawClockGoBack) {
		slices.SortStableFunc(slot, func(a, b *api.Task) int {
			return model.StateChangedAt(a).Compare(model.StateChangedAt(b))
		})
	}
}

func sawClockGoBack(t *api.Task) bool {
	reported := t.GetStatus().GetAppliedAt() != nil
	return state.Order(t).After(created(t)) || (reported && lifetime(t) < 0)
}

// InWindow returns the exits that lie within the restart window of svc, which ends with the last of them.
// exits must be in the order of [Sort].
func InWindow(svc *api.Service, exits []*api.Task) []*api.Task {
	window := state.RestartPolicy(svc.GetSpec()).GetWindow().AsDuration()
	if window == 0 {
		return exits
	}
	left := window
	for i := len(exits) - 1; i > 0; i-- {
		gap := model.StateChangedAt(exits[i]).Sub(model.StateChangedAt(exits[i-1]))
		if gap < 0 { // the clock went back, and this much is known to have passed
			gap = max(lifetime(exits[i]), model.RestartDelay(svc, exits[i-1]))
		}
		if left -= gap; left <= 0 {
			return exits[i:]
		}
	}
	return exits
}

func created(t *api.Task) time.Time { return t.GetMeta().GetCreatedAt().AsTime() }

func lifetime(t *api.Task) time.Duration { return model.StateChangedAt(t).Sub(created(t)) }
