package sim

import (
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store"
)

func drained(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN }

func (w *world) forceDrain(node string) {
	if !w.exists(node) {
		return
	}
	w.exec("node %s availability=drain", node)
	for _, t := range slices.SortedFunc(w.Store.Read().TasksOn(node), model.ByCreation) {
		if !ended(t) && state.DesiredOnNode(t) == api.TaskState_RUNNING {
			w.exec("force %s", t.GetId())
			w.recordOf(t).forced = true
		}
	}
}

// rebalance starts the moves of a plan.
func (w *world) rebalance() {
	s := w.Store.Read()
	reporter := orchestrator.NewMoveReporter(s, w.Now())
	withData := w.rand.IntN(2) == 0
	plan := scheduler.Rebalance(s, slices.Collect(s.Services.All()), scheduler.RebalanceOptions{
		Singles:   w.rand.IntN(2) == 0,
		Immovable: func(svc *api.Service) string { return reporter.Immovable(svc, withData) },
	})
	for _, m := range plan.Moves {
		w.exec("move %s %s", m.Task.GetId(), m.Target)
		record := w.recordOf(m.Task)
		record.endDrain()
		record.moved, record.rebalanced, record.target = true, true, m.Target
	}
}

func (r *taskRecord) endDrain() {
	r.forced, r.earliestDeadline, r.latestDeadline = false, time.Time{}, time.Time{}
}

// recordDrains starts and cancels the deadlines of drains, just before the loops see them.
func (w *world) recordDrains(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		if !live(t) || !runs(t) || onLostNode(s, t) {
			continue
		}
		switch record := w.recordOf(t); {
		case !drained(nodeOf(s, t)):
			record.endDrain()
		case record.latestDeadline.IsZero():
			// An automatic rollback may restore the previous deadline before the drain is noticed.
			svc, _ := s.Services.Get(t.GetServiceId())
			current, restored := model.MoveDeadline(svc), model.MoveDeadline(svc)
			if model.Updating(svc) {
				restored = model.MoveDeadline(&api.Service{Spec: svc.GetPreviousSpec()})
			}
			record.moved = true
			record.earliestDeadline = w.Now().Add(min(current, restored))
			latest := max(current, restored)
			record.latestDeadline = w.Now().Add(latest + stopDelaySlack(s, latest) + time.Millisecond)
		}
	}
}

// checkMoves checks the running tasks that a drain or rebalance stopped. Agents do not act while the
// loops run, so availability can only have fallen since the first snapshot.
func (w *world) checkMoves(tr transition) {
	available := map[string]bool{}
	for t := range tr.before.TasksOf(tr.cur.GetId()) {
		if live(t) && runs(t) && !model.NodeLost(nodeOf(tr.before, t)) {
			available[slotOf(tr.before, t)] = true
		}
	}
	var voluntary *api.Task
	for t := range tr.after.TasksOf(tr.cur.GetId()) {
		old, _ := tr.before.Tasks.Get(t.GetId())
		if !live(old) || !runs(old) || wanted(t) || unfit(tr.before, tr.prev, old) || unfit(tr.before, tr.cur, old) {
			continue
		}
		record, onDrainedNode := w.recordOf(t), drained(nodeOf(tr.before, old))
		paused := model.UpdatePaused(tr.prev) && model.UpdatePaused(tr.cur)
		switch {
		case !onDrainedNode && !record.rebalanced:
		case t.GetDesiredState() == api.TaskState_REMOVE: // a scale-down
		case w.outdates(tr, old) && !paused: // an update may have stopped it
		case onDrainedNode && (record.forced || !record.earliestDeadline.After(w.Now())):
		case w.checkOrder(tr, t):
			voluntary = t
			delete(available, slotOf(tr.after, t))
		}
	}
	if minimum := min(w.minAvailable(tr.before, tr.prev), w.minAvailable(tr.before, tr.cur)); voluntary != nil && uint64(len(available)) < minimum {
		w.fail("moving task %s left %d replicas of %s, fewer than the minimum of %d", voluntary.GetId(), len(available), tr.cur.GetId(), minimum)
	}
}

// checkOrder checks the replacement of the moved task t, and reports whether its slot stopped running.
func (w *world) checkOrder(tr transition, t *api.Task) (interrupted bool) {
	prepared := false
	for o := range tr.before.TasksOf(t.GetServiceId()) {
		if slotOf(tr.before, o) != slotOf(tr.before, t) || o.GetId() == t.GetId() || !wanted(o) {
			continue
		}
		if runs(o) || completed(o) {
			return false
		}
		prepared = prepared || o.GetStatus().GetState() == api.TaskState_READY
	}
	mustOverlap := func(svc *api.Service) bool {
		restart := svc.GetSpec().GetTask().GetRestart()
		return w.specOf(svc).GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST && (restart == nil || restart.GetCondition() != api.RestartPolicy_NONE)
	}
	static := hasStaticAddress(t.GetSpec())
	switch {
	case t.GetSlot() > 0 && mustOverlap(tr.prev) && mustOverlap(tr.cur) && len(t.GetVolumes()) == 0 && !static:
		w.fail("a start-first move stopped task %s before its replacement was running", t.GetId())
	case !drained(nodeOf(tr.before, t)) && !prepared:
		w.fail("a rebalance stopped task %s before its replacement was prepared", t.GetId())
	}
	return true
}

func (w *world) minAvailable(s *store.Snapshot, svc *api.Service) uint64 {
	size := svc.GetSpec().GetReplicated().GetReplicas()
	for n := range s.Nodes.All() {
		if model.IsGlobal(svc.GetSpec()) && !model.NodeLost(n) && model.Suits(n, svc.GetSpec().GetTask()) {
			size++
		}
	}
	return state.MinAvailable(w.specOf(svc), size)
}

// checkDeadlines checks that only running tasks stay on a drained node, and only until their deadline.
func (w *world) checkDeadlines(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		if !live(t) || !assigned(t) || onLostNode(s, t) || !drained(nodeOf(s, t)) {
			continue
		}
		if record := w.recordOf(t); record.forced || !record.latestDeadline.After(w.Now()) {
			w.fail("task %s is still on the drained node %s", t.GetId(), t.GetNodeId())
		}
	}
}
