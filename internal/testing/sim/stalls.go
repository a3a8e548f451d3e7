package sim

import (
	"slices"

	"skep/api"
	"skep/model"
)

// stallDuringUpdates silences one engine, or all, at a random step of an update. Their tasks keep running.
func (w *world) stallDuringUpdates() {
	if w.calm || w.large {
		return
	}
	for _, name := range w.names() {
		w.update(name, "image="+pick(w, "1", badImage)+" update.order="+pick(w, "start-first", "start-first", "stop-first"))
	}
	w.work(w.rand.IntN(3))
	for _, node := range pick(w, w.nodes(), []string{pick(w, w.nodes()...)}) {
		w.setUp(node, false)
	}
	for range 3 {
		w.work(2)
		w.checkSettled()
		w.wait(pick(w, shortOutage, longOutage))
		if node := pick(w, w.nodes()...); !w.agent(node).up {
			w.setUp(node, true)
		}
	}
	w.heal()
}

// checkSilenceStopsNothing checks that one step of the loops stopped no running task only because its node is silent,
// unless another task of its slot has a node that reports, or is kept in its place.
func (w *world) checkSilenceStopsNothing(tr transition) {
	s := tr.before
	for t := range tr.after.TasksOf(tr.cur.GetId()) {
		old, _ := s.Tasks.Get(t.GetId())
		if t.GetDesiredState() != api.TaskState_SHUTDOWN || !live(old) || !runs(old) || !onlySilent(tr, old) {
			continue
		}
		replaces := func(o *api.Task) bool {
			if o == old || !wanted(o) {
				return false
			}
			after, _ := tr.after.Tasks.Get(o.GetId())
			placed := live(o) && assigned(o) && !onLostNode(s, o)
			return placed || completed(o) || live(after) && runs(after)
		}
		if !slices.ContainsFunc(slotsOf(s, tr.prev)[slotOf(s, old)], replaces) {
			w.fail("task %s was stopped for the silence of its node, and nothing replaces it", t.GetId())
		}
	}
}

// onlySilent reports whether the node of t is down, and t could stay there otherwise. Cluster volumes are detached.
func onlySilent(tr transition, t *api.Task) bool {
	n := nodeOf(tr.before, t)
	return n != nil && model.NodeLost(n) && !drained(n) && len(t.GetVolumes()) == 0 && suitsAnyVersion(tr, n, t)
}
