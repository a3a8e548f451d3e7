package sim

import (
	"slices"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
)

// rulesOf returns the update or rollback settings in effect. It is nil for the defaults.
func (w *world) rulesOf(svc *api.Service) *api.UpdateConfig {
	if isRollback(svc) {
		return w.specOf(svc).GetRollback()
	}
	return w.specOf(svc).GetUpdate()
}

func isRollback(svc *api.Service) bool {
	return svc.GetUpdateStatus().GetState() >= api.UpdateStatus_ROLLBACK_STARTED
}

func (w *world) startsFirst(svc *api.Service) bool {
	return w.rulesOf(svc).GetOrder() == api.UpdateConfig_START_FIRST
}

func hasCurrentVersion(svc *api.Service, t *api.Task) bool {
	return t.GetSpecVersion().GetIndex() == svc.GetSpecVersion().GetIndex()
}

// slotsOf returns the tasks of svc by slot.
func slotsOf(s *store.Snapshot, svc *api.Service) map[string][]*api.Task {
	slots := map[string][]*api.Task{}
	for t := range s.TasksOf(svc.GetId()) {
		name := slotOf(s, t)
		slots[name] = append(slots[name], t)
	}
	return slots
}

// checkStep records the tasks that one step of the loops created, and checks the updates that it
// advanced or completed.
func (w *world) checkStep(before, after *store.Snapshot) {
	for svc := range after.Services.All() {
		if model.Job(svc.GetSpec()) {
			continue
		}
		prev, _ := before.Services.Get(svc.GetId())
		w.recordRollback(prev, svc)
		w.checkCompletion(transition{before, after, prev, svc})
		w.checkPreparedFirst(transition{before, after, prev, svc})
		w.checkSilenceStopsNothing(transition{before, after, prev, svc})
		w.checkSlotsKept(transition{before, after, prev, svc})
		var slots map[string][]*api.Task
		advanced, moved := false, false
		overlaps := w.startsFirst(svc) || svc.GetSpec().GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST
		for t := range after.TasksOf(svc.GetId()) {
			w.checkStopDelay(before, after, t)
			if record := w.recordOf(t); overlaps {
				record.mayOverlap = true
			}
			if _, existed := before.Tasks.Get(t.GetId()); existed {
				continue
			}
			if slots == nil {
				slots = slotsOf(before, svc)
			}
			w.recordCreation(before, svc, t, slots[slotOf(after, t)])
			advanced = advanced || w.recordOf(t).replacement
			moved = w.calm && w.recordDrainMove(before, svc, t, slots[slotOf(after, t)]) || moved
		}
		if advanced && w.calm {
			w.checkUpdatePace(after, svc)
		}
		if advanced {
			w.checkParallelism(before, after, svc)
		}
		if moved {
			w.checkDrainPace(after, svc)
		}
	}
}

// recordCreation records which of the earlier tasks of its slot the new task t displaces.
func (w *world) recordCreation(s *store.Snapshot, svc *api.Service, t *api.Task, earlier []*api.Task) {
	if !model.Updating(svc) {
		return
	}
	record := w.recordOf(t)
	for _, o := range earlier {
		record.followsDrain = record.followsDrain || live(o) && runs(o) && drained(nodeOf(s, o))
		switch {
		case !wanted(o), !assigned(o):
		case hasCurrentVersion(svc, o) && ended(o) && w.recordOf(o).lostWithNode:
			// A reboot is an eviction, so the slot lacks a replica because of its node.
		case hasCurrentVersion(svc, o) && ended(o):
			record.displaced = w.recordOf(o).displaced
		case !ended(o) && !w.outdated(svc, o, nodeOf(s, o)):
			record.displaced, record.replacement = "", false
			return // o was evicted or is moving
		case !ended(o) && w.outdated(svc, o, nodeOf(s, o)) && !evictable(s, svc, o) && !w.recordOf(o).rebalanced:
			if !runs(w.displacedBy(s, t)) { // of the two tasks of a handover, t replaces the one that serves
				record.displaced = o.GetId()
			}
			record.replacement = true
		case !ended(o) && w.outdated(svc, o, nodeOf(s, o)) && hasCurrentVersion(svc, t) && !isRollback(svc):
			// Only the update may give the new spec to a slot that moves, unless the old one cannot run again.
			record.replacement = record.replacement || !lacksDependency(s, o) && w.differsBeyondPlacement(svc, o)
		}
	}
}

// differsBeyondPlacement reports whether t would be outdated on any node.
func (w *world) differsBeyondPlacement(svc *api.Service, t *api.Task) bool {
	stopped := model.Shallow(t)
	stopped.DesiredState = api.TaskState_SHUTDOWN
	return w.outdated(svc, stopped, nil)
}

// lacksDependency reports whether a secret or network of t was removed.
func lacksDependency(s *store.Snapshot, t *api.Task) bool {
	lacksSecret := slices.ContainsFunc(t.GetSpec().GetContainer().GetSecrets(), func(r *api.SecretReference) bool {
		_, exists := s.Secrets.Get(r.GetSecretId())
		return !exists
	})
	return lacksSecret || slices.ContainsFunc(t.GetNetworks(), func(a *api.NetworkAttachment) bool {
		_, exists := s.Networks.Get(a.GetNetwork().GetId())
		return !exists
	})
}

// checkParallelism checks how many slots wait for the first report on a replacement.
//
// Replicas that had no node before the update do not block it. They compete for the capacity that it
// frees, so each of them excuses one replacement, and only while that has no node.
func (w *world) checkParallelism(before, after *store.Snapshot, svc *api.Service) {
	limit := parallelismOf(w.rulesOf(svc))
	// The update takes over the tasks of an unfinished one that it superseded, if they suit its spec.
	inheritedSpare := func(t *api.Task) bool {
		inherited := !isRollback(svc) && t.GetSpecVersion().GetIndex() > svc.GetPreviousSpecVersion().GetIndex()
		return inherited && live(t) && !w.outdated(svc, t, nodeOf(after, t)) && w.recordOf(t).displaced == ""
	}
	draining := func(t *api.Task) bool { return live(t) && runs(t) && drained(nodeOf(before, t)) }
	waiting, unplaced, spare := 0, 0, 0
	for _, tasks := range slotsOf(after, svc) {
		own := slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool { return !hasCurrentVersion(svc, t) })
		if len(own) == 0 {
			if slices.ContainsFunc(tasks, inheritedSpare) {
				spare++
			}
			continue
		}
		t := slices.MaxFunc(own, model.ByCreation)
		if w.recordOf(t).displaced == "" || drained(nodeOf(before, w.displacedBy(before, t))) ||
			w.recordOf(t).followsDrain || slices.ContainsFunc(tasks, draining) || w.isStandby(before, t) {
			spare++
		}
		if len(own) > 1 || !w.awaitsReport(before, svc, t) {
			continue
		}
		waiting++
		old, existed := before.Tasks.Get(t.GetId())
		if existed && !assigned(old) && !occupiesNode(before, w.displacedBy(before, t)) {
			unplaced++
		}
	}
	if n := waiting - min(unplaced, spare); limit > 0 && n > limit {
		w.fail("%d slots of %s are being replaced, but parallelism is %d", n, svc.GetId(), limit)
	}
}

// isStandby reports whether the task that t was staged for lost its node before the update stopped it. The
// replica is then missing because of the node, as if that had failed before the update.
func (w *world) isStandby(s *store.Snapshot, t *api.Task) bool {
	old := w.displacedBy(s, t)
	return t.GetDesiredState() == api.TaskState_READY && live(old) && onLostNode(s, old)
}

// displacedBy returns the task that t displaced, or nil.
func (w *world) displacedBy(s *store.Snapshot, t *api.Task) *api.Task {
	old, _ := s.Tasks.Get(w.recordOf(t).displaced)
	return old
}

// occupiesNode reports whether t has yet to stop on a node that is up and not drained.
func occupiesNode(s *store.Snapshot, t *api.Task) bool {
	return t != nil && !ended(t) && !model.NodeLost(nodeOf(s, t)) && !drained(nodeOf(s, t))
}

// awaitsReport reports whether t is a replacement that can still start in time, and has not.
func (w *world) awaitsReport(s *store.Snapshot, svc *api.Service, t *api.Task) bool {
	pending := live(t) && !runs(t) && w.recordOf(t).replacement
	late := w.Now().Sub(w.recordOf(t).createdAt) >= model.UpdateDeadline(svc)-time.Millisecond
	lost := assigned(t) && model.NodeLost(nodeOf(s, t))
	return pending && !late && !lost
}
