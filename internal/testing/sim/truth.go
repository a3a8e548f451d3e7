package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// reportWindow is how long a node that returns may take to report the exits of its tasks.
const reportWindow = 30 * time.Second

// report sends an agent's report to the leader and records it.
func (w *world) report(id string, reported api.TaskState) {
	w.runLoops()
	t, ok := w.Store.Read().Tasks.Get(id)
	if !ok {
		return
	}
	switch record := w.recordOf(t); {
	case reported == api.TaskState_RUNNING:
		record.ranAt = w.Now()
		w.mesh.Add(t)
	case model.Terminal(reported):
		record.endedAt = w.Now()
		leavesAnyway := t.GetSlot() == 0 && drained(nodeOf(w.Store.Read(), t)) // it counts as evicted
		record.exited = wanted(t) && !record.cutOff && !leavesAnyway
		// The leader cannot tell a late report from that of a later exit.
		record.cutShort = !wanted(t) || w.Now().Sub(record.rebootedAt).Abs() < reportWindow
		record.lostWithNode = !record.rebootedAt.IsZero() || w.Now().Sub(record.returnedAt).Abs() < reportWindow
	}
	line := "task " + id + " " + reported.String()
	w.record(line)
	w.Draw(w, line)
}

// verdict is what the agents' reports say about a task or a slot. A later one overrides an earlier one.
type verdict uint8

const (
	untried verdict = iota // no node that is up has been asked to run it
	failing                // it has not started, or has not survived the monitor period
	working
)

// verdictOn judges a task of the current spec of svc.
func (w *world) verdictOn(s *store.Snapshot, svc *api.Service, t *api.Task) verdict {
	monitor := model.DefaultUpdateMonitor
	if m := w.rulesOf(svc).GetMonitor(); m != nil {
		monitor = m.AsDuration()
	}
	record := w.recordOf(t)
	ran, interrupted := !record.ranAt.IsZero(), record.cutOff || record.cancelled || !wanted(t)
	switch {
	case completed(t) && !restartsAlways(svc):
		return working
	case record.exited && ran && record.endedAt.Sub(record.ranAt) >= monitor-time.Millisecond:
		return working
	case record.exited:
		return failing
	case ran && (interrupted || w.Now().Sub(record.ranAt) >= monitor):
		return working
	case interrupted, !assigned(t), onLostNode(s, t):
		return untried
	}
	return failing
}

func occupies(t *api.Task) bool { return t.GetDesiredState() < api.TaskState_REMOVE }

func onSilentNode(s *store.Snapshot, t *api.Task) bool {
	return nodeOf(s, t).GetStatus().GetState() == api.NodeStatus_DISCONNECTED
}

// forgiven reports whether t failed before its update was resumed or retried, which starts a new count. The
// slot must have been tried again, unless it is a node that takes no tasks.
func (w *world) forgiven(s *store.Snapshot, svc *api.Service, t *api.Task, slot []*api.Task) bool {
	record := w.recordOf(t)
	earlier := record.exited && !record.endedAt.After(svc.GetUpdateStatus().GetStartedAt().AsTime())
	skipped := t.GetSlot() == 0 && !accepts(nodeOf(s, t), svc.GetSpec().GetTask())
	return earlier && w.verdictOn(s, svc, t) == failing && (skipped || slices.ContainsFunc(slot, live))
}

// checkCompletion checks an update or rollback that a step of the loops reported as successful: some
// slot works, and no more slots fail than the spec tolerates.
func (w *world) checkCompletion(tr transition) {
	s, prev, cur := tr.before, tr.prev, tr.cur
	if prev.GetUpdateStatus() == cur.GetUpdateStatus() || state.OutcomeOf(cur.GetUpdateStatus()) != state.Succeeded {
		return
	}
	slots, count, tried, proved := 0, map[verdict]int{}, false, false
	remaining := slotsOf(tr.after, cur)
	for name, tasks := range slotsOf(s, cur) {
		if !slices.ContainsFunc(remaining[name], occupies) {
			// The same step removed the slot. Its task may still have shown that the spec works.
			proved = proved || slices.ContainsFunc(tasks, func(t *api.Task) bool {
				return occupies(t) && hasCurrentVersion(cur, t) && w.verdictOn(s, cur, t) == working
			})
			continue
		}
		best, counts := untried, false
		for _, t := range tasks {
			if now, ok := tr.after.Tasks.Get(t.GetId()); ok && !wanted(now) {
				t = now // the same step may have evicted it
			}
			outdated := w.outdated(cur, t, nodeOf(s, t))
			switch {
			case !occupies(t):
				continue
			case outdated && live(t) && runs(t) && t.GetSlot() > 0 && !evictable(s, cur, t) && model.Updating(prev):
				w.fail("the update of %s completed, but task %s has the old spec {%v}, not {%v}",
					cur.GetId(), t.GetId(), t.GetSpec(), w.specOf(cur).GetTask())
			case hasCurrentVersion(cur, t) && live(t) && assigned(t) && onSilentNode(s, t) && model.Updating(prev):
				w.fail("the update of %s completed, but the node of task %s is silent", cur.GetId(), t.GetId())
			case hasCurrentVersion(cur, t) && w.forgiven(s, prev, t, tasks):
				tried = true
			case hasCurrentVersion(cur, t):
				tried, counts = true, true
				best = max(best, w.verdictOn(s, cur, t))
			case !outdated && w.verdictOn(s, cur, t) == working:
				best = working
			}
		}
		if slots++; counts || best == working {
			count[best]++
		}
	}
	if slots == 0 && neverStarts(cur.GetSpec().GetTask()) {
		w.untested[cur.GetId()] = true // there was no task to replace
	}
	rules := w.rulesOf(cur)
	tolerated := float32(count[failing]) <= rules.GetMaxFailureRatio()*float32(slots) ||
		rules.GetFailureAction() == api.UpdateConfig_CONTINUE || !model.Updating(prev)
	if (tried && count[working] == 0 && !proved) || !tolerated {
		w.fail("the update of %s completed, but %d of %d slots work and %d fail",
			cur.GetId(), count[working], slots, count[failing])
	}
}

// noteUntested records that svc has a broken spec, but no update and no task that could show it.
func (w *world) noteUntested(s *store.Snapshot, svc *api.Service) {
	if !neverStarts(svc.GetSpec().GetTask()) {
		return
	}
	reachable := func(t *api.Task) bool { return live(t) && !onLostNode(s, t) }
	noNodeToUpdate := model.IsGlobal(svc.GetSpec()) && !model.Updating(svc) && !model.UpdatePaused(svc) &&
		!slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), reachable)
	idle := !w.updatePending(s, svc) || noNodeToUpdate
	for t := range s.TasksOf(svc.GetId()) {
		idle = idle && (!live(t) || !hasCurrentVersion(svc, t))
	}
	if idle {
		w.untested[svc.GetId()] = true
	}
}

// checkTargetCanRun checks that a spec whose tasks never start is the rollback target only if the
// service had nothing to run while it was current.
func (w *world) checkTargetCanRun(s *store.Snapshot, svc *api.Service) {
	w.noteUntested(s, svc)
	if target := svc.GetPreviousSpec().GetTask(); neverStarts(target) && !w.untested[svc.GetId()] {
		w.fail("the rollback target of %s has never run: {%v}", svc.GetId(), target)
	}
}

// checkConverged checks a service that is reported as converged: each replica, or each active node
// that suits it, has a task of the current spec that was reported running or has finished its work.
func (w *world) checkConverged(s *store.Snapshot, svc *api.Service) {
	serves := func(t *api.Task) bool {
		record := w.recordOf(t)
		running := !record.ranAt.IsZero() && record.endedAt.IsZero() && wanted(t) && !onLostNode(s, t)
		finished := completed(t) && occupies(t) && !restartsAlways(svc)
		return (running || finished) && !w.outdated(svc, t, nodeOf(s, t))
	}
	slots, served := slotsOf(s, svc), uint64(0)
	for _, tasks := range slots {
		if slices.ContainsFunc(tasks, serves) {
			served++
		}
		if t := w.inCrashLoop(tasks); t != nil && t.GetSlot() > 0 {
			w.fail("%s is reported as converged, but task %s is part of a crash loop", svc.GetId(), t.GetId())
		}
	}
	if mode := svc.GetSpec().GetReplicated(); mode != nil && served != mode.GetReplicas() {
		w.fail("%s is reported as converged with %d of %d replicas", svc.GetId(), served, mode.GetReplicas())
	}
	for n := range s.Nodes.All() {
		needed := model.IsGlobal(svc.GetSpec()) && accepts(n, svc.GetSpec().GetTask())
		if needed && !slices.ContainsFunc(slots[n.GetId()], serves) {
			w.fail("%s is reported as converged with no task on node %s", svc.GetId(), n.GetId())
		}
	}
}

// checkNothingKnownToRun checks the status of every service while no agent is heard from.
func (w *world) checkNothingKnownToRun() {
	s := w.Store.Read()
	for svc := range s.Services.All() {
		c := w.statusOf(s, svc)
		converged := c.GetState() == skep.ServiceConvergence_CONVERGED && !state.Scheduled(svc.GetSpec())
		if c.GetRunning() > 0 || (converged && c.GetCompleted() < c.GetDesired()) {
			w.fail("every node is silent, but the status of %s is {%v}", svc.GetId(), c)
		}
	}
}

// inCrashLoop returns the newest task of a slot if it has just started after three quick exits, and
// otherwise nil.
func (w *world) inCrashLoop(tasks []*api.Task) *api.Task {
	const exits, quick, lasted = 3, 5 * time.Minute, 30 * time.Second
	if len(tasks) <= exits {
		return nil
	}
	tasks = slices.SortedFunc(slices.Values(tasks), model.ByCreation)[len(tasks)-exits-1:]
	newest := tasks[exits]
	for _, t := range tasks[:exits] {
		record := w.recordOf(t)
		sameSpec := proto.Equal(t.GetSpec(), newest.GetSpec())
		// A replacement that exits beside the old task of a handover does not interrupt the slot.
		restarted := record.exited && occupies(t) && !record.mayOverlap
		if !sameSpec || !restarted || record.endedAt.Sub(record.createdAt) > quick {
			return nil
		}
	}
	if !live(newest) || !runs(newest) || w.Now().Sub(w.recordOf(newest).ranAt) >= lasted {
		return nil
	}
	return newest
}

// restartsAlways reports whether the tasks of svc are meant to run for ever.
func restartsAlways(svc *api.Service) bool {
	restart := svc.GetSpec().GetTask().GetRestart()
	return restart == nil || restart.GetCondition() == api.RestartPolicy_ANY
}
