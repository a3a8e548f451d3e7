package orchestrator

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
)

// A service may have more replicas than the cluster can place, for example one per node while a
// node is drained. An update must not wait for those replicas, but it must wait if the new spec
// makes more of them unplaceable. Pending tasks compete for the capacity that the update frees, so
// the shortage moves from slot to slot and only its size is meaningful. It may be as large as the
// number of updated slots in which the update did not displace an assigned task.

// assigned reports whether t has passed the scheduler.
func assigned(t *api.Task) bool { return t.GetStatus().GetState() >= api.TaskState_ASSIGNED }

// unplaceable reports whether the allocator or scheduler has tried t and found no capacity.
func unplaceable(t *api.Task) bool { return !assigned(t) && t.GetStatus().GetErr() != "" }

// displaced returns the value of state.ReplacesLabel for the task that an update creates in a slot.
func (p *planner) displaced(svc *api.Service, tasks []*api.Task) string {
	good, inherited := svc.GetPreviousSpec().GetTask(), ""
	for _, t := range tasks {
		switch {
		case !wanted(t), p.keptOnLostNode(t):
		case assigned(t):
			return t.GetId()
		case model.RollingBack(svc):
		case !proto.Equal(t.GetSpec().GetPlacement(), good.GetPlacement()), !proto.Equal(t.GetSpec().GetResources(), good.GetResources()):
			inherited = state.Replaces(t) // a superseded update caused this shortage
		}
	}
	return inherited
}

// isSpare reports whether the update created t without displacing an assigned task. before is the preceding task of
// the slot, or nil, and earlier is the evidence up to that task.
func (s *updateSlot) isSpare(t, before *api.Task, earlier *evidence) bool {
	if id := state.Replaces(t); id != "" {
		// A task whose node is drained or down would have lost its place anyway.
		displaced := taskWithID(s.tasks, id)
		return draining(displaced) || fit.Staged(t) && model.Disconnected(displaced)
	}
	// An older manager does not set state.ReplacesLabel, so the preceding task decides.
	switch end := endingOf(s.svc, before); {
	case model.Disconnected(before):
		return true
	case earlier.begun():
		return earlier.spare || !end.attempt
	case !assigned(before) || before.GetStatus().GetAppliedAt() == nil: // no agent reported on it
		return true
	default:
		return !wanted(before) && end.kind != endStoppedByUpdate
	}
}

// excused returns the slots with an unplaceable task that the update does not wait for.
func (r *rollout) excused() map[slotID]bool {
	if r.spare == 0 || r.todo() == 0 && len(r.unplaced) == r.tried() {
		return nil // an update does not complete on unplaceable tasks alone
	}
	slots := slices.SortedFunc(maps.Keys(r.unplaced), func(a, b slotID) int {
		x, y := &r.slots[a].evidence, &r.slots[b].evidence
		return cmp.Or(compareBool(y.spare, x.spare), model.ByCreation(x.starting, y.starting))
	})
	excused := map[slotID]bool{}
	for _, at := range slots[:min(len(slots), r.spare)] {
		// A global task is pinned to its node, so it cannot take over another slot's shortage.
		mark(excused, at, !at.pinned() || r.slots[at].evidence.spare)
	}
	return excused
}
