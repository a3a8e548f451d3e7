package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/loop/looptest"
	"skep/model"
	"skep/store"
)

// historyLimit is how many records of a place stay where nothing else is said, as the reaper has it.
const historyLimit = 5

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// placeOf says where in its service a task belongs: to a slot, or to a node.
func placeOf(s *store.Snapshot, t *api.Task) string {
	svc, exists := s.Services.Get(t.GetServiceId())
	if !exists && t.GetSlot() == 0 || model.Everywhere(svc.GetSpec()) {
		return t.GetNodeId()
	}
	return strconv.FormatUint(t.GetSlot(), 10)
}

func wanted(t *api.Task) bool { return t.GetDesiredState() <= api.TaskState_COMPLETE }

func runs(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_RUNNING }

func ended(t *api.Task) bool { return model.Terminal(t.GetStatus().GetState()) }

func completed(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_COMPLETE }

func startsFirst(svc *api.Service) bool {
	return model.UpdateRules(svc).GetOrder() == api.UpdateConfig_START_FIRST
}

// checkAlways holds what is true at any moment.
func (w *world) checkAlways() {
	w.checkLive()
	w.checkNodes()
	w.checkAddresses()
	w.checkVolumes()
}

// checkLive looks at what really runs, but for what was given up with its node: there is one task for each place,
// or an old one and a new one that takes over.
func (w *world) checkLive() {
	live := map[string][]string{}
	for _, node := range w.nodes() {
		a := w.agents[node]
		for _, id := range sortedKeys(a.runs) {
			if r := a.runs[id]; !r.lost {
				live[r.service+"."+r.place] = append(live[r.service+"."+r.place], id)
			}
		}
	}
	s := w.Store.Read()
	for _, place := range sortedKeys(live) {
		ids := live[place]
		if len(ids) < 2 || len(ids) == 2 && takesOver(s, ids) {
			continue
		}
		w.fail("%d tasks run in %s: %s", len(ids), place, strings.Join(ids, ", "))
	}
}

// takesOver reports whether two tasks are those of an update that starts the new one first: they are of different specs.
func takesOver(s *store.Snapshot, ids []string) bool {
	a, _ := s.Tasks.Get(ids[0])
	b, _ := s.Tasks.Get(ids[1])
	return a.GetSpecVersion().GetIndex() != b.GetSpecVersion().GetIndex()
}

// checkNodes looks at what nodes have given away. Where it is more than they have, since one has shrunk, it becomes no more.
func (w *world) checkNodes() {
	for n := range w.Store.Read().Nodes.All() {
		a, given, all := w.agent(n.GetId()), w.given(n, false), n.GetDescription().GetResources().GetNanoCpus()
		if given > all && given > a.given {
			w.fail("node %s has %g CPUs and has given away %g", n.GetId(), float64(all)/1e9, float64(given)/1e9)
		}
		a.given = given
	}
}

// given returns what the tasks of a node hold of its CPUs, all of them or those that are to go on.
func (w *world) given(n *api.Node, goOn bool) (cpu int64) {
	for t := range w.Store.Read().TasksOn(n.GetId()) {
		if model.HoldsResources(t.GetStatus().GetState()) && (wanted(t) || !goOn) {
			cpu += t.GetSpec().GetResources().GetReservations().GetNanoCpus()
		}
	}
	return cpu
}

// running returns the tasks that run and are to.
func (w *world) running() map[string]bool {
	ids := map[string]bool{}
	for t := range w.Store.Read().Tasks.All() {
		if runs(t) && wanted(t) {
			ids[t.GetId()] = true
		}
	}
	return ids
}

// checkTakenOver holds updates that start the new task first to that: what they stopped has a successor.
func (w *world) checkTakenOver(before map[string]bool) {
	s := w.Store.Read()
	for _, id := range sortedKeys(before) {
		t, ok := s.Tasks.Get(id)
		if !ok || t.GetDesiredState() != api.TaskState_SHUTDOWN || !runs(t) || model.WhyStopped(t) != "the service was updated" {
			continue
		}
		svc, ok := s.Services.Get(t.GetServiceId())
		if !ok || !startsFirst(svc) {
			continue
		}
		if !slices.ContainsFunc(slices.Collect(s.TasksOf(svc.GetId())), func(o *api.Task) bool {
			// No node can run one more: then both go first.
			return placeOf(s, o) == placeOf(s, t) && (wanted(o) && runs(o) || strings.Contains(model.WhyStopped(o), "no node can run one more"))
		}) {
			w.fail("task %s was stopped for an update that starts the new one first, and none runs in its place", id)
		}
	}
}

// checkSettled holds what is true whenever nothing is left to plan.
func (w *world) checkSettled() {
	s := w.Store.Read()
	for svc := range s.Services.All() {
		w.checkPlaces(s, svc)
		w.checkJob(s, svc)
	}
	for n := range s.Nodes.All() {
		if keeps, all := w.given(n, true), n.GetDescription().GetResources().GetNanoCpus(); keeps > all {
			w.fail("node %s has %g CPUs and keeps tasks that hold %g", n.GetId(), float64(all)/1e9, float64(keeps)/1e9)
		}
	}
	w.tell("lead")
	w.settle()
	if found := difference(s, w.Store.Read()); found != "" {
		w.fail("another leader found something to write, though nothing was left to plan: %s", found)
	}
}

// difference says which objects two states do not have in common, but for why a task waits: that is written at a
// pace, and may be a little old.
func difference(was, is *store.Snapshot) string {
	var all []string
	for t := range is.Tasks.All() {
		old, _ := was.Tasks.Get(t.GetId())
		if before, after := brief(old), brief(t); before != after {
			all = append(all, fmt.Sprintf("task %s was %s, is %s", t.GetId(), before, after))
		}
	}
	for t := range was.Tasks.All() {
		if _, ok := is.Tasks.Get(t.GetId()); !ok {
			all = append(all, "task "+t.GetId()+" is gone")
		}
	}
	for svc := range is.Services.All() {
		if old, _ := was.Services.Get(svc.GetId()); old != svc {
			all = append(all, fmt.Sprintf("service %s was %q, is %q", svc.GetId(), old.GetUpdateStatus().GetMessage(), svc.GetUpdateStatus().GetMessage()))
		}
	}
	for n := range is.Nodes.All() {
		if old, _ := was.Nodes.Get(n.GetId()); old != n {
			all = append(all, fmt.Sprintf("node %s had the addresses %s, has %s", n.GetId(), looptest.Addresses(old.GetAttachments()), looptest.Addresses(n.GetAttachments())))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "; ")
}

func brief(t *api.Task) string {
	return fmt.Sprintf("%s → %s on %q at %s (%s)", t.GetStatus().GetState(), t.GetDesiredState(), t.GetNodeId(), looptest.Addresses(t.GetNetworks()), model.WhyStopped(t))
}

// checkPlaces looks at the places of one service.
func (w *world) checkPlaces(s *store.Snapshot, svc *api.Service) {
	places := map[string][]*api.Task{}
	for t := range s.TasksOf(svc.GetId()) {
		places[placeOf(s, t)] = append(places[placeOf(s, t)], t)
	}
	members, replacing := uint64(0), 0
	for _, name := range sortedKeys(places) {
		tasks := places[name]
		slices.SortFunc(tasks, model.ByCreation)
		live, past, member, job := 0, 0, false, model.Job(svc.GetSpec())
		for _, t := range tasks {
			if wanted(t) && (!ended(t) || !job) {
				live++
			}
			if ended(t) && (!job || !completed(t)) {
				past++
			}
			member = member || t.GetDesiredState() < api.TaskState_REMOVE
		}
		if member {
			members++
		}
		if live > 2 || live == 2 && !slices.ContainsFunc(tasks, func(t *api.Task) bool { return wanted(t) && runs(t) && model.Outdated(svc, t, nil) }) {
			w.fail("%d tasks are wanted in %s.%s", live, svc.GetId(), name)
		}
		if job && live > 0 && slices.ContainsFunc(tasks, func(t *api.Task) bool {
			return completed(t) && t.GetJobIteration().GetIndex() == svc.GetJobStatus().GetJobIteration().GetIndex()
		}) {
			w.fail("%s.%s has completed, and is to run once more", svc.GetId(), name)
		}
		if past > historyLimit+1 && svc.GetSpec().GetTask().GetRestart().GetMaxAttempts() == 0 {
			w.fail("%d tasks that have ended are kept of %s.%s", past, svc.GetId(), name)
		}
		if w.beingReplaced(svc, tasks) {
			replacing++
		}
	}
	if r := svc.GetSpec().GetReplicated(); r != nil && members != r.GetReplicas() {
		w.fail("%s has %d slots, want %d", svc.GetId(), members, r.GetReplicas())
	}
	// What is forgotten of a place early may have ended its turn.
	forgets := svc.GetSpec().GetTask().GetRestart().GetMaxAttempts() > 0
	if most := model.UpdateRules(svc).GetParallelism(); model.Updating(svc) && !forgets && most > 0 && replacing > int(most) {
		w.fail("%d places of %s are being replaced, and %d may be", replacing, svc.GetId(), most)
	}
}

// checkJob looks whether a job goes on: it works on as many slots at once as it may while there are any that it has not
// begun with.
func (w *world) checkJob(s *store.Snapshot, svc *api.Service) {
	job := svc.GetSpec().GetReplicatedJob()
	begun, live := map[uint64]bool{}, uint64(0)
	for t := range s.TasksOf(svc.GetId()) {
		if t.GetJobIteration().GetIndex() != svc.GetJobStatus().GetJobIteration().GetIndex() {
			continue
		}
		if begun[t.GetSlot()] = true; wanted(t) && !ended(t) {
			live++
		}
	}
	if free := job.GetTotalCompletions() - uint64(len(begun)); job != nil && live < min(job.GetMaxConcurrent(), live+free) {
		w.fail("%s has %d tasks that work, %d may, and it has not begun with %d of its slots", svc.GetId(), live, job.GetMaxConcurrent(), free)
	}
}

// beingReplaced reports whether an update has begun with a place, and its new task has neither run nor failed yet.
func (w *world) beingReplaced(svc *api.Service, tasks []*api.Task) bool {
	var made []*api.Task
	for _, t := range tasks {
		if t.GetSpecVersion().GetIndex() == svc.GetSpecVersion().GetIndex() {
			made = append(made, t)
		}
	}
	if len(made) != 1 || len(tasks) == 1 || !wanted(made[0]) || made[0].GetStatus().GetState() >= api.TaskState_RUNNING {
		return false
	}
	if w.Now().Sub(made[0].GetMeta().GetCreatedAt().AsTime()) >= model.UpdateDeadline(svc) {
		return false // it counts as failed
	}
	updated := false
	for _, t := range tasks {
		why := model.WhyStopped(t)
		if t.GetDesiredState() >= api.TaskState_REMOVE || strings.Contains(why, "node ") || strings.Contains(why, "volume ") || ended(t) && why == "" {
			return false // what was made may be for that one
		}
		updated = updated || why == "the service was updated"
	}
	return updated
}

// checkHealed looks whether every service is what it asks for.
func (w *world) checkHealed() {
	s := w.Store.Read()
	for svc := range s.Services.All() {
		running, over := 0, 0
		for t := range s.TasksOf(svc.GetId()) {
			switch {
			case t.GetJobIteration().GetIndex() != svc.GetJobStatus().GetJobIteration().GetIndex():
			case completed(t) && model.Job(svc.GetSpec()):
				over++
			case runs(t) && wanted(t) && !model.Outdated(svc, t, nil):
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
			w.fail("all is well, and %s has %d of %d", svc.GetId(), got, want)
		}
	}
}
