package sim

import (
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
)

// One in calmEvery seeds is calm: every task fits, no node fails, and no deadline passes. Nothing then excuses an
// update or a drain from its parallelism or delay, so these checks need not know the orchestrator's exceptions.
const calmEvery = 5

// calmDeadline is the start and move deadline of calm services.
const calmDeadline = 9999 * time.Hour

func isCalm(seed uint64) bool { return seed%calmEvery == calmEvery-1 }

func (w *world) createCalm() {
	mode := pick(w, "mode=global", "replicas=3", "replicas=4", "replicas=6", "replicas=8")
	w.exec("service s%d %s deadline=%s move-deadline=%s%s", w.services, mode, calmDeadline, calmDeadline, w.calmOptions())
}

// calmOptions returns random options that set no limit on where a task can run.
func (w *world) calmOptions() string {
	order := func() string { return pick(w, "start-first", "stop-first") }
	return fmt.Sprintf(" update.parallelism=%d update.delay=%ds update.order=%s update.failure=%s",
		w.rand.IntN(4), pick(w, 0, 3, 10), order(), pick(w, "pause", "continue", "rollback")) +
		fmt.Sprintf(" rollback.parallelism=%d rollback.delay=%ds rollback.order=%s", w.rand.IntN(3), pick(w, 0, 5), order()) +
		fmt.Sprintf(" restart=%s delay=%ds min-available=%s",
			pick(w, "any", "any", "on-failure", "none"), w.rand.IntN(6), pick(w, "0", "0", "2", "50%"))
}

func calmEvents() []event {
	return []event{
		{30, func(w *world, node, _ string) { w.syncAgent(node); w.act(node, 3) }},
		{10, func(w *world, node, _ string) { w.act(node, 2) }}, // with stale assignments
		{30, func(w *world, _, _ string) { w.work(1) }},
		{15, func(w *world, _, _ string) { w.wait(time.Duration(1+w.rand.IntN(8000)) * time.Millisecond) }},
		{6, func(w *world, node, _ string) {
			if node != w.nodes()[0] { // one node always takes tasks
				w.exec("node %s availability=%s", node, pick(w, "active", "drain"))
			}
		}},
		{3, func(w *world, _, service string) {
			if svc, _ := w.Store.Read().Services.Get(service); svc.GetSpec().GetReplicated() != nil {
				w.update(service, fmt.Sprintf("replicas=%d", w.rand.IntN(9)))
			}
		}},
		{5, func(w *world, _, service string) {
			w.update(service, "image="+pick(w, "1", "2", "3", "4", "5", "6", badImage, missingImage, crashingImage)+w.calmOptions())
		}},
		{1, func(w *world, _, service string) { w.update(service, "") }}, // a retry
		{1, func(w *world, _, service string) { w.setStopDelay(service) }},
		{1, func(w *world, _, service string) { w.rollBack(service) }},
		{1, func(w *world, _, service string) { w.exec("pause %s", service) }},
		{3, func(w *world, _, service string) { w.exec("resume %s", service) }},
		{3, func(w *world, node, _ string) { w.crash(node) }},
		{3, func(w *world, _, _ string) { w.exec("lead") }},
	}
}

// parallelismOf returns the limit of rules, which may be nil. 0 means none.
func parallelismOf(rules *api.UpdateConfig) int {
	if rules == nil {
		return 1
	}
	return int(rules.GetParallelism())
}

// checkUpdatePace checks an update that has just replaced a task in a calm run. A slot counts against the
// parallelism until the first report on its replacement, and then for the delay.
func (w *world) checkUpdatePace(s *store.Snapshot, svc *api.Service) {
	rules := w.rulesOf(svc)
	starting, delayed := 0, 0
	for _, tasks := range slotsOf(s, svc) {
		own := slices.DeleteFunc(tasks, func(t *api.Task) bool { return !hasCurrentVersion(svc, t) })
		if len(own) == 0 {
			continue
		}
		first, last := slices.MinFunc(own, model.ByCreation), slices.MaxFunc(own, model.ByCreation)
		switch record := w.recordOf(last); {
		case !live(last) || !record.replacement:
		case record.ranAt.IsZero():
			starting++
		case first == last && w.Now().Sub(record.ranAt) < rules.GetDelay().AsDuration()-time.Millisecond:
			delayed++
		}
	}
	switch limit := parallelismOf(rules); {
	case limit == 0:
	case starting > limit:
		w.fail("the update of %s is starting %d slots, but parallelism is %d", svc.GetId(), starting, limit)
	case starting+delayed > limit:
		w.fail("the update of %s did not wait for its delay in %d slots", svc.GetId(), starting+delayed-limit)
	}
}

// recordDrainMove records whether the new task t replaces a replica on a drained node, other than by an update.
func (w *world) recordDrainMove(s *store.Snapshot, svc *api.Service, t *api.Task, earlier []*api.Task) bool {
	if policy := w.specOf(svc).GetTask().GetRestart(); policy != nil && policy.GetCondition() == api.RestartPolicy_NONE {
		return false // a drain replaces nothing, so t is an update's
	}
	for _, o := range earlier {
		leaves := o.GetSlot() > 0 && live(o) && runs(o) && drained(nodeOf(s, o))
		updated := w.outdated(svc, o, nil) && hasCurrentVersion(svc, t)
		if leaves && !updated {
			w.recordOf(t).drainedFrom, w.recordOf(t).drainedUnder = o.GetId(), svc.GetSpecVersion().GetIndex()
			return true
		}
	}
	return false
}

// checkDrainPace checks a drain that has just begun to move a replica in a calm run. A move lasts until the
// replacement runs, or one of the two tasks exits.
func (w *world) checkDrainPace(s *store.Snapshot, svc *api.Service) {
	moving := 0
	for t := range s.TasksOf(svc.GetId()) {
		record := w.recordOf(t)
		source, moved := w.records[record.drainedFrom]
		if moved && !source.exited && live(t) && !runs(t) && record.drainedUnder == svc.GetSpecVersion().GetIndex() {
			moving++
		}
	}
	if limit := parallelismOf(w.specOf(svc).GetUpdate()); limit > 0 && moving > limit {
		w.fail("a drain is moving %d replicas of %s, but parallelism is %d", moving, svc.GetId(), limit)
	}
}
