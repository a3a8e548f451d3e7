package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/loop/looptest"
)

// historyLimit is the reaper's default number of tasks per slot.
const historyLimit = 5

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// slotOf returns the slot number of t or, for a global service, its node.
func slotOf(s *store.Snapshot, t *api.Task) string {
	svc, exists := s.Services.Get(t.GetServiceId())
	if !exists && t.GetSlot() == 0 || model.IsGlobal(svc.GetSpec()) {
		return t.GetNodeId()
	}
	return strconv.FormatUint(t.GetSlot(), 10)
}

func wanted(t *api.Task) bool { return t.GetDesiredState() <= api.TaskState_COMPLETE }

func runs(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_RUNNING }

func ended(t *api.Task) bool { return model.Terminal(t.GetStatus().GetState()) }

func completed(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_COMPLETE }

// checkAlways checks the invariants that hold after every event.
func (w *world) checkAlways() {
	w.checkLive()
	w.checkNodes()
	w.checkAddresses()
	w.checkVolumes()
}

// checkLive checks that agents run one task per slot, or two during a handover. A lost task is
// exempt once the manager has given it up.
func (w *world) checkLive() {
	s, live := w.Store.Read(), map[string][]string{}
	for _, node := range w.nodes() {
		a := w.agents[node]
		for _, id := range sortedKeys(a.runs) {
			t, exists := s.Tasks.Get(id)
			if r := a.runs[id]; !r.lost || (exists && wanted(t) && !onLostNode(s, t)) {
				live[r.service+"."+r.slot] = append(live[r.service+"."+r.slot], id)
			}
		}
	}
	for _, slot := range sortedKeys(live) {
		ids := live[slot]
		if len(ids) < 2 || len(ids) == 2 && w.isHandover(s, ids) {
			continue
		}
		w.fail("%d tasks run in %s: %s", len(ids), slot, strings.Join(ids, ", "))
	}
}

// isHandover reports whether start-first order lets two tasks overlap, for an update or a move.
func (w *world) isHandover(s *store.Snapshot, ids []string) bool {
	a, _ := s.Tasks.Get(ids[0])
	b, _ := s.Tasks.Get(ids[1])
	old := w.recordOf(slices.MinFunc([]*api.Task{a, b}, model.ByCreation))
	updated := a.GetSpecVersion().GetIndex() != b.GetSpecVersion().GetIndex()
	return old.mayOverlap && (updated || old.moved)
}

// checkNodes checks that reservations never grow beyond a node's capacity.
func (w *world) checkNodes() {
	for n := range w.Store.Read().Nodes.All() {
		a, reserved, all := w.agent(n.GetId()), w.reserved(n), n.GetDescription().GetResources().GetNanoCpus()
		if reserved > all && reserved > a.reserved {
			w.fail("node %s has %g CPUs but %g are reserved", n.GetId(), float64(all)/1e9, float64(reserved)/1e9)
		}
		a.reserved = reserved
	}
}

// reserved returns the nano-CPUs reserved on n. A task that was told to start and then to stop may still start, so it
// shares with no other.
func (w *world) reserved(n *api.Node) int64 {
	s := w.Store.Read()
	mayStillStart := func(t *api.Task) bool {
		return !wanted(t) && t.GetStatus().GetState() < api.TaskState_STARTING && w.recordOf(t).toldToStart
	}
	return reservedBy(s, n, mayStillStart) + reservedBy(s, n, func(t *api.Task) bool { return !mayStillStart(t) })
}

// checkSettled checks the invariants that hold when the loops are idle.
func (w *world) checkSettled() {
	s := w.Store.Read()
	if s == w.checked {
		return
	}
	w.checked = s
	for svc := range s.Services.All() {
		w.checkSlots(s, svc)
		w.checkCancellations(s, svc)
		if state.Scheduled(svc.GetSpec()) {
			w.checkSchedule(s, svc)
			continue
		}
		w.checkJob(s, svc)
		w.checkStatus(s, svc)
	}
	for n := range s.Nodes.All() {
		if keeps, all := reservedBy(s, n, wanted), n.GetDescription().GetResources().GetNanoCpus(); keeps > all && !model.NodeLost(n) {
			w.fail("node %s has %g CPUs and keeps tasks that hold %g", n.GetId(), float64(all)/1e9, float64(keeps)/1e9)
		}
	}
	w.checkNeverRun(s)
	w.checkClaims(s)
	w.checkDeadlines(s)
	w.checkNoneLingers(s)
	w.exec("lead")
	w.settle()
	if found := difference(s, w.Store.Read()); found != "" {
		w.fail("a new leader changed a settled cluster: %s", found)
	}
}

// difference describes how two snapshots differ. It ignores pending reasons, which are rate limited.
func difference(prev, cur *store.Snapshot) string {
	var all []string
	for t := range cur.Tasks.All() {
		old, _ := prev.Tasks.Get(t.GetId())
		if before, after := brief(old), brief(t); before != after {
			all = append(all, fmt.Sprintf("task %s was %s, is %s", t.GetId(), before, after))
		}
	}
	for t := range prev.Tasks.All() {
		if _, ok := cur.Tasks.Get(t.GetId()); !ok {
			all = append(all, "task "+t.GetId()+" is gone")
		}
	}
	for svc := range cur.Services.All() {
		if old, _ := prev.Services.Get(svc.GetId()); old != svc {
			all = append(all, fmt.Sprintf("service %s was %q, is %q", svc.GetId(), old.GetUpdateStatus().GetMessage(), svc.GetUpdateStatus().GetMessage()))
		}
	}
	for n := range cur.Nodes.All() {
		if old, _ := prev.Nodes.Get(n.GetId()); old != n {
			all = append(all, fmt.Sprintf("node %s had the addresses %s, has %s", n.GetId(), looptest.Addresses(old.GetAttachments()), looptest.Addresses(n.GetAttachments())))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

func brief(t *api.Task) string {
	return fmt.Sprintf("%s → %s on %q at %s (%s)", t.GetStatus().GetState(), t.GetDesiredState(), t.GetNodeId(),
		looptest.Addresses(t.GetNetworks()), state.StopText(t))
}

// checkSlots checks the slot count and history of a service.
func (w *world) checkSlots(s *store.Snapshot, svc *api.Service) {
	slots, members := slotsOf(s, svc), uint64(0)
	for _, name := range sortedKeys(slots) {
		tasks := slices.DeleteFunc(slots[name], func(t *api.Task) bool { return state.OfEarlierRun(svc, t) })
		live, past, member, job := 0, 0, false, model.Job(svc.GetSpec())
		for _, t := range tasks {
			if wanted(t) && (!ended(t) || !job) && !onLostNode(s, t) {
				live++
			}
			if ended(t) && (!job || !completed(t)) && !state.OfEarlierRun(svc, t) {
				past++
			}
			member = member || t.GetDesiredState() < api.TaskState_REMOVE
		}
		if member {
			members++
		}
		if live > 2 || live == 2 && !slices.ContainsFunc(tasks, func(t *api.Task) bool {
			return wanted(t) && runs(t) && (w.outdated(svc, t, nil) || w.recordOf(t).moved)
		}) {
			w.fail("%d tasks are wanted in %s.%s", live, svc.GetId(), name)
		}
		if job && live > 0 && slices.ContainsFunc(tasks, func(t *api.Task) bool {
			runsAgain := state.Scheduled(svc.GetSpec()) && !w.recordOf(t).exited // see checkWorkDone
			return completed(t) && !runsAgain && t.GetJobIteration().GetIndex() == svc.GetJobStatus().GetJobIteration().GetIndex()
		}) {
			w.fail("%s.%s has completed but has a wanted task", svc.GetId(), name)
		}
		if past > historyLimit+1 && state.RestartPolicy(svc.GetSpec()).GetMaxAttempts() == 0 {
			w.fail("%d finished tasks are kept in %s.%s", past, svc.GetId(), name)
		}
	}
	if r := svc.GetSpec().GetReplicated(); r != nil && members != r.GetReplicas() {
		w.fail("%s has %d slots, want %d", svc.GetId(), members, r.GetReplicas())
	}
}

// checkJob checks that a job uses its full concurrency while it has unstarted slots.
func (w *world) checkJob(s *store.Snapshot, svc *api.Service) {
	job := svc.GetSpec().GetReplicatedJob()
	begun, live := map[uint64]bool{}, uint64(0)
	for t := range s.TasksOf(svc.GetId()) {
		if t.GetJobIteration().GetIndex() != svc.GetJobStatus().GetJobIteration().GetIndex() {
			continue
		}
		delayed := t.GetDesiredState() == api.TaskState_READY // even if its node has rejected it
		if begun[t.GetSlot()] = true; delayed || (wanted(t) && !ended(t)) {
			live++
		}
	}
	if free := job.GetTotalCompletions() - uint64(len(begun)); job != nil && live < min(job.GetMaxConcurrent(), live+free) {
		w.fail("%s has %d live tasks, concurrency %d and %d unstarted slots", svc.GetId(), live, job.GetMaxConcurrent(), free)
	}
}

// checkHealed checks that every service has converged.
func (w *world) checkHealed() {
	s := w.Store.Read()
	for svc := range s.Services.All() {
		running, over := 0, 0
		for t := range s.TasksOf(svc.GetId()) {
			switch {
			case t.GetJobIteration().GetIndex() != svc.GetJobStatus().GetJobIteration().GetIndex():
			case completed(t) && model.Job(svc.GetSpec()):
				over++
			case runs(t) && wanted(t) && !w.outdated(svc, t, nil):
				running++
			}
		}
		want, got := 0, running
		switch mode := svc.GetSpec().GetMode().(type) {
		case *api.ServiceSpec_Replicated:
			want = int(mode.Replicated.GetReplicas())
		case *api.ServiceSpec_Global:
			want = s.Nodes.Len()
		case *api.ServiceSpec_ReplicatedJob:
			want, got = int(mode.ReplicatedJob.GetTotalCompletions()), over
		case *api.ServiceSpec_GlobalJob:
			want, got = s.Nodes.Len(), over
		}
		if got != want {
			w.fail("%s did not converge: %d of %d tasks", svc.GetId(), got, want)
		}
		if c := w.statusOf(s, svc); c.GetState() != skep.ServiceConvergence_CONVERGED {
			w.fail("%s has converged, but its status is {%v}", svc.GetId(), c)
		}
	}
}
