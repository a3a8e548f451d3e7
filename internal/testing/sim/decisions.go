package sim

import (
	"slices"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

func nodeOf(s *store.Snapshot, t *api.Task) *api.Node {
	n, _ := s.Nodes.Get(t.GetNodeId())
	return n
}

func live(t *api.Task) bool { return t != nil && wanted(t) && !ended(t) }

func assigned(t *api.Task) bool { return t.GetStatus().GetState() >= api.TaskState_ASSIGNED }

func cpuOf(t *api.Task) int64 { return t.GetSpec().GetResources().GetReservations().GetNanoCpus() }

// freeCPU returns the nano-CPUs of n that no task has reserved.
func freeCPU(s *store.Snapshot, n *api.Node) int64 {
	free := n.GetDescription().GetResources().GetNanoCpus()
	for t := range s.TasksOn(n.GetId()) {
		if assigned(t) && !ended(t) {
			free -= cpuOf(t)
		}
	}
	return free
}

// evictable reports whether the node or a volume of t justifies stopping it under the spec of svc.
func evictable(s *store.Snapshot, svc *api.Service, t *api.Task) bool {
	return drained(nodeOf(s, t)) || unfit(s, svc, t)
}

// unfit reports whether t must stop at once, whether or not its node is drained.
func unfit(s *store.Snapshot, svc *api.Service, t *api.Task) bool {
	n := nodeOf(s, t)
	return model.NodeLost(n) || !model.Suits(n, svc.GetSpec().GetTask()) ||
		cpuOf(t) > 0 && freeCPU(s, n) < 0 ||
		slices.ContainsFunc(t.GetVolumes(), func(a *api.VolumeAttachment) bool {
			v, _ := s.Volumes.Get(a.GetId())
			return v.GetSpec().GetAvailability() == api.VolumeSpec_DRAIN
		})
}

// transition is what one run of the loops did to a service.
type transition struct {
	before, after *store.Snapshot
	prev, cur     *api.Service // their specs differ after an automatic rollback
}

// checkDecisions checks what the loops did between two snapshots.
func (w *world) checkDecisions(before, after *store.Snapshot) {
	for svc := range after.Services.All() {
		if model.Job(svc.GetSpec()) {
			continue
		}
		prev, _ := before.Services.Get(svc.GetId())
		tr := transition{before, after, prev, svc}
		w.checkMoves(tr)
		var removed []*api.Task
		for t := range after.TasksOf(svc.GetId()) {
			old, _ := before.Tasks.Get(t.GetId())
			switch healthy := live(old) && runs(old); {
			case healthy && t.GetDesiredState() == api.TaskState_REMOVE && t.GetSlot() > 0:
				removed = append(removed, old)
			case healthy && !wanted(t):
				w.checkStop(tr, old, model.WhyStopped(t))
			case live(t) && assigned(t) && !assigned(old):
				w.checkReplacementSpread(tr, t)
			}
		}
		if len(removed) > 0 && prev.GetSpec() == svc.GetSpec() {
			w.checkScaleDown(tr, removed)
		}
	}
}

// checkStop checks that there was a reason to stop the healthy task t, and that a start-first update
// waited for its successor.
func (w *world) checkStop(tr transition, t *api.Task, reason string) {
	succeeded, stoppedFirst := false, false
	for o := range tr.after.TasksOf(t.GetServiceId()) {
		if slotOf(tr.after, o) == slotOf(tr.after, t) {
			succeeded = succeeded || live(o) && runs(o) || completed(o) && model.ByCreation(o, t) > 0
			if earlier, _ := tr.before.Tasks.Get(o.GetId()); live(earlier) && runs(earlier) && model.Replaces(o) == t.GetId() {
				succeeded = true // a forced drain may have stopped it in the same step
			}
			stoppedFirst = stoppedFirst || strings.Contains(model.WhyStopped(o), "stopped first")
		}
	}
	justified := func(svc *api.Service) bool {
		return evictable(tr.before, svc, t) || model.Outdated(svc, t, nodeOf(tr.before, t))
	}
	switch {
	case succeeded, strings.HasPrefix(reason, rebalanced): // see checkMoves
	case model.NodeLost(nodeOf(tr.before, t)): // it serves nothing
	case !justified(tr.prev) && !justified(tr.cur):
		w.fail("healthy task %s was stopped without cause (%s)", t.GetId(), reason)
	case reason == "the service was updated" && startsFirst(tr.prev) && startsFirst(tr.cur) && !stoppedFirst:
		w.fail("a start-first update stopped task %s before its successor was running", t.GetId())
	}
}

// checkNeverRun checks that tasks stopped before assignment are terminal and hold no addresses.
func (w *world) checkNeverRun(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		if !wanted(t) && (!assigned(t) || t.GetNodeId() == "" && len(t.GetNetworks()) > 0) {
			w.fail("task %s will never run, but is %s", t.GetId(), brief(t))
		}
	}
}
