package sim

import (
	"slices"

	"skep/api"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
)

// slotTasks maps each occupied slot of svc to its newest live, assigned task, or to nil. A task on
// a node that is down does not count.
func slotTasks(s *store.Snapshot, svc *api.Service) map[uint64]*api.Task {
	slots := map[uint64]*api.Task{}
	for t := range s.TasksOf(svc.GetId()) {
		switch newest := slots[t.GetSlot()]; {
		case live(t) && assigned(t) && !onLostNode(s, t) && (newest == nil || model.ByCreation(t, newest) > 0):
			slots[t.GetSlot()] = t
		case t.GetDesiredState() < api.TaskState_REMOVE:
			slots[t.GetSlot()] = newest
		}
	}
	return slots
}

// imbalance returns how many more slots are on the side of node a than on the side of node b, at the
// first spread level that separates the two. Above 1, moving a task from a to b improves the spread.
func imbalance(s *store.Snapshot, svc *api.Service, slots map[uint64]*api.Task, a, b *api.Node) int {
	levels := model.Levels(svc.GetSpec().GetTask().GetPlacement())
	sharedDepth := func(x, y *api.Node) int {
		for i, level := range levels {
			if level.Value(x) != level.Value(y) {
				return i
			}
		}
		if x.GetId() != y.GetId() {
			return len(levels)
		}
		return len(levels) + 1
	}
	diff, depth := 0, sharedDepth(a, b)
	for _, t := range slots {
		switch n := nodeOf(s, t); {
		case n == nil:
		case sharedDepth(n, a) > depth:
			diff++
		case sharedDepth(n, b) > depth:
			diff--
		}
	}
	return diff
}

// spareCPU returns the nano-CPUs of n that the scheduler has to consider free. Unlike freeCPU, it counts every task
// that was told to stop in full, because such a task holds its reservation until it has ended.
func spareCPU(s *store.Snapshot, n *api.Node) int64 {
	spare := n.GetDescription().GetResources().GetNanoCpus() - reservedBy(s, n, wanted)
	for t := range s.TasksOn(n.GetId()) {
		if !wanted(t) && model.HoldsResources(t.GetStatus().GetState()) {
			spare -= cpuOf(t)
		}
	}
	return spare
}

// checkReplacementSpread checks that the newly assigned task t would not have been better placed on the
// node of the task it replaces.
func (w *world) checkReplacementSpread(tr transition, t *api.Task) {
	s, svc := tr.after, tr.cur
	old := w.displacedBy(s, t)
	home := nodeOf(s, old)
	if _, local := dataSlotOf(s, t); local {
		return // its data takes precedence over spread
	}
	if t.GetSlot() == 0 || model.Packs(svc) || w.outdated(svc, t, nil) ||
		model.NodeLost(home) || home.GetSpec().GetAvailability() != api.NodeSpec_ACTIVE || !model.Suits(home, t.GetSpec()) {
		return
	}
	free, replicas := spareCPU(s, home), uint64(0)
	// t waits for old anyway, unless it was told to start while the node of old was down.
	if !wanted(old) && !ended(old) && (t.GetDesiredState() == api.TaskState_READY || !w.recordOf(old).cutOff) {
		free += cpuOf(old)
	}
	for o := range s.TasksOf(svc.GetId()) {
		if o.GetNodeId() == home.GetId() && live(o) {
			replicas++
		}
	}
	failed := func(o *api.Task) bool {
		state := o.GetStatus().GetState()
		return (state == api.TaskState_FAILED || state == api.TaskState_REJECTED) && !w.outdated(svc, o, nil)
	}
	if slices.ContainsFunc(slices.Collect(tr.before.TasksOf(svc.GetId())), failed) {
		return // avoiding nodes with failures takes precedence over spread
	}
	if limit := t.GetSpec().GetPlacement().GetMaxReplicas(); free < cpuOf(t) || limit > 0 && replicas >= limit {
		return
	}
	slots := slotTasks(s, svc)
	for o := range s.TasksOf(svc.GetId()) {
		if live(o) && !assigned(o) && hasCurrentVersion(svc, o) {
			return // the spread is undecided until every replacement has a node
		}
		earlier, _ := tr.before.Tasks.Get(o.GetId())
		if model.Disconnected(earlier) && !onLostNode(s, o) {
			return // o returned in the same run, and did not count until then
		}
		if live(o) && assigned(o) && !assigned(earlier) && w.outdated(svc, o, nil) {
			return // o was placed in the same run by the rules of an older spec
		}
	}
	if imbalance(s, svc, slots, nodeOf(s, t), home) > 1 {
		w.fail("task %s worsens the spread on node %s; it could have replaced %s on %s", t.GetId(), t.GetNodeId(), old.GetId(), home.GetId())
	}
}

// checkScaleDown checks the choice of the running tasks that a scale-down removed.
func (w *world) checkScaleDown(tr transition, removed []*api.Task) {
	s, svc := tr.before, tr.cur
	slots, kept := slotTasks(s, svc), slotTasks(tr.after, svc)
	if uint64(len(slots)) <= svc.GetSpec().GetReplicated().GetReplicas() {
		w.fail("healthy task %s was removed, but %s had no surplus", removed[0].GetId(), svc.GetId())
	}
	hasData := claims.HasLocalData(svc)
	if hasData && claims.WaitsForData(tr.after, svc) {
		for slot := range kept {
			if slot > removed[0].GetSlot() && slots[slot] != nil {
				w.fail("task %s was removed although its policy is hold and slot %d stays", removed[0].GetId(), slot)
			}
		}
		return
	}
	for t := range s.TasksOf(svc.GetId()) {
		if live(t) && assigned(t) && (evictable(s, svc, t) || tr.prev.GetUpdateStatus() == nil && w.outdated(svc, t, nodeOf(s, t))) {
			return // tasks may have been moved in the same run
		}
	}
	for slot := range kept {
		if kept[slot] = slots[slot]; kept[slot] == nil {
			w.fail("running task %s was removed, but %s keeps a slot with no live task on a node", removed[0].GetId(), svc.GetId())
		}
	}
	for _, t := range removed {
		for _, other := range kept {
			if hasData && other.GetSlot() > t.GetSlot() {
				w.fail("task %s was removed with its data, but the higher slot %d stays", t.GetId(), other.GetSlot())
			}
			if !hasData && imbalance(s, svc, kept, nodeOf(s, other), nodeOf(s, slots[t.GetSlot()])) > 1 {
				w.fail("removing task %s did not leave the best spread of %s", t.GetId(), svc.GetId())
			}
		}
	}
}
