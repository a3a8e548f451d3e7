package sim

import (
	"slices"
	"strings"

	"skep/api"
	"skep/control/orchestrator"
	"skep/control/scheduler"
	"skep/model"
	"skep/store"
)

// rebalanced starts the stop reason of a task that a rebalance moved.
const rebalanced = "rebalanced to node "

// moveHistory records the tasks that a start-first move ran beside their replacements. It observes the
// store because a cancelled move leaves no trace.
type moveHistory struct{ handovers map[string]bool }

// Changed implements store.Observer.
func (h *moveHistory) Changed(changes []store.Change) {
	for _, c := range changes {
		if t, ok := c.New.(*api.Task); ok && model.Moving(t) && model.Outgoing(t) {
			h.handovers[t.GetId()] = true
		}
	}
}

// Reset implements store.Observer. The record outlives a leader change.
func (h *moveHistory) Reset(*store.Snapshot) {}

func drained(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN }

func (w *world) forceDrain(node string) {
	if !w.exists(node) {
		return
	}
	w.exec("node %s availability=drain", node)
	for _, t := range slices.SortedFunc(w.Store.Read().TasksOn(node), model.ByCreation) {
		if live(t) && t.GetDesiredState() == api.TaskState_RUNNING {
			w.exec("force %s", t.GetId())
		}
	}
}

// rebalance starts the moves of a plan.
func (w *world) rebalance() {
	s := w.Store.Read()
	reporter := orchestrator.NewMoveReporter(s, w.Now())
	plan := scheduler.Rebalance(s, slices.Collect(s.Services.All()), scheduler.RebalanceOptions{
		Singles:   w.rand.IntN(2) == 0,
		Immovable: func(svc *api.Service) string { return reporter.Immovable(svc, false) },
	})
	for _, m := range plan.Moves {
		w.exec("move %s %s", m.Task.GetId(), m.Target)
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
		move, _ := model.MoveOf(t)
		switch reason := model.WhyStopped(t); {
		case strings.HasSuffix(reason, "by force"), strings.HasSuffix(reason, "at the deadline"):
			if move.Deadline.After(w.Now()) || move.Target != "" {
				w.fail("task %s was stopped before its deadline, or by a rebalance that expired (%s)", t.GetId(), reason)
			}
		case strings.HasSuffix(reason, "is drained"), strings.HasPrefix(reason, rebalanced):
			if w.checkOrder(tr, t) {
				voluntary = t
				delete(available, slotOf(tr.after, t))
			}
		}
	}
	if minimum := min(minAvailable(tr.before, tr.prev), minAvailable(tr.before, tr.cur)); voluntary != nil && uint64(len(available)) < minimum {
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
		return svc.GetSpec().GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST && (restart == nil || restart.GetCondition() != api.RestartPolicy_NONE)
	}
	static := slices.ContainsFunc(t.GetSpec().GetNetworks(), func(n *api.NetworkAttachmentConfig) bool { return len(n.GetAddresses()) > 0 })
	switch {
	case t.GetSlot() > 0 && mustOverlap(tr.prev) && mustOverlap(tr.cur) && len(t.GetVolumes()) == 0 && !static:
		w.fail("a start-first move stopped task %s before its replacement was running", t.GetId())
	case strings.HasPrefix(model.WhyStopped(t), rebalanced) && !prepared:
		w.fail("a rebalance stopped task %s before its replacement was prepared", t.GetId())
	}
	return true
}

func minAvailable(s *store.Snapshot, svc *api.Service) uint64 {
	size := svc.GetSpec().GetReplicated().GetReplicas()
	for n := range s.Nodes.All() {
		if model.IsGlobal(svc.GetSpec()) && !model.NodeLost(n) && model.Suits(n, svc.GetSpec().GetTask()) {
			size++
		}
	}
	return model.MinAvailable(svc, size)
}

// checkDeadlines checks that every task left on a drained node has a deadline, and that no move outlives its own.
func (w *world) checkDeadlines(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		move, marked := model.MoveOf(t)
		n := nodeOf(s, t)
		if live(t) && assigned(t) && !model.NodeLost(n) && (marked && runs(t) || drained(n)) && !move.Deadline.After(w.Now()) {
			w.fail("task %s is still on node %s, with the deadline %s", t.GetId(), n.GetId(), move.Deadline)
		}
	}
}
