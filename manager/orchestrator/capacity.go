package orchestrator

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// excess returns the tasks to evict from a node whose capacity has dropped below their reservations.
// If one resource is short, the set is the smallest possible. If several are, no task in the set could
// stay. Ties evict the newest task. Staged tasks that share the room of their predecessors go in any case.
func (o *orchestrator) excess(s *store.Snapshot, n *api.Node) []*api.Task {
	resources, tasks := n.GetDescription().GetResources(), s.TasksOn(n.GetId())
	if resources == nil || !overbooked(resources, tasks) {
		return nil // capacity is unknown or sufficient
	}
	var holders, staged []*api.Task
	short, growth := map[resource]int64{}, map[resource]int64{}
	counts := func(t *api.Task) bool { return t.GetNodeId() == n.GetId() && keepsRoom(t) && o.matchesNode(s, n, t) }
	for t := range tasks {
		switch old, _ := s.Tasks.Get(state.StagedFor(t)); {
		case !counts(t):
		case fit.Staged(t) && counts(old):
			staged = append(staged, t)
			addGrowth(growth, old, t)
		default:
			holders = append(holders, t)
			eachReservation(t, func(r resource, amount int64) { short[r] += amount })
		}
	}
	eachResource(resources, resources.GetGeneric(), func(r resource, amount int64) { short[r] -= amount })
	growthFits := true
	for r, amount := range growth {
		growthFits = growthFits && short[r]+amount <= 0
	}
	maps.DeleteFunc(short, func(_ resource, amount int64) bool { return amount <= 0 })
	switch {
	case len(short) > 0:
		return append(staged, chooseEvictions(short, holders)...)
	case !growthFits:
		return staged
	}
	return nil
}

// addGrowth adds what next reserves beyond the reservations of old.
func addGrowth(growth map[resource]int64, old, next *api.Task) {
	more := map[resource]int64{}
	eachReservation(next, func(r resource, amount int64) { more[r] += amount })
	eachReservation(old, func(r resource, amount int64) { more[r] -= amount })
	for r, amount := range more {
		if amount > 0 {
			growth[r] += amount
		}
	}
}

// matchesNode reports whether n still matches the placement of t. A global service is judged by its
// current spec, and a global job always finishes on its node.
func (o *orchestrator) matchesNode(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	if !o.view.global[t.GetServiceId()] {
		return placementIsValid(s, n, t)
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	return model.Job(svc.GetSpec()) || belongsOn(svc, n, true)
}

// hasCapacity reports whether n has the resources for another task with these needs, once the task old
// has stopped. old may be nil.
func (p *planner) hasCapacity(n *api.Node, needs *fit.Needs, old *api.Task) bool {
	if !needs.Reserves() {
		return true
	}
	room := fit.Total(n, slices.DeleteFunc(p.holders(n), func(t *api.Task) bool { return t.GetId() == old.GetId() }))
	return room.HasResources(needs)
}

// holders returns the tasks that hold CPU, memory and host ports on the machine of n. The two halves
// of a pair share them.
func (p *planner) holders(n *api.Node) []*api.Task {
	return slices.DeleteFunc(p.machineTasks(n), func(t *api.Task) bool { return !keepsRoom(t) })
}

// machineTasks returns the tasks on n and on the other half of its pair.
func (p *planner) machineTasks(n *api.Node) []*api.Task {
	var tasks []*api.Task
	for _, id := range pair.StoredIDs(p.s.Nodes.Get, []string{n.GetId()}) {
		tasks = slices.AppendSeq(tasks, p.s.TasksOn(id))
	}
	return tasks
}

// keepsRoom reports whether t is wanted and holds resources on its node.
func keepsRoom(t *api.Task) bool { return wanted(t) && model.HoldsResources(t.GetStatus().GetState()) }

// overbooked is a cheap check that the reservations of tasks may exceed resources.
func overbooked(resources *api.Resources, tasks iter.Seq[*api.Task]) bool {
	var cpu, mem int64
	for t := range tasks {
		if !keepsRoom(t) {
			continue
		}
		if len(t.GetAssignedGenericResources()) > 0 {
			return true
		}
		reserved := t.GetSpec().GetResources().GetReservations()
		cpu, mem = cpu+reserved.GetNanoCpus(), mem+reserved.GetMemoryBytes()
	}
	return cpu > resources.GetNanoCpus() || mem > resources.GetMemoryBytes()
}

// resource identifies CPU, memory, a discrete generic resource, or one named generic resource.
type resource struct{ kind, name string }

func (r resource) compare(o resource) int {
	return cmp.Or(strings.Compare(r.kind, o.kind), strings.Compare(r.name, o.name))
}

// eachResource calls yield with the amount of every resource.
func eachResource(r *api.Resources, generic []*api.GenericResource, yield func(resource, int64)) {
	yield(resource{kind: "cpu"}, r.GetNanoCpus())
	yield(resource{kind: "memory"}, r.GetMemoryBytes())
	for _, g := range generic {
		if named := g.GetNamedResourceSpec(); named != nil {
			yield(resource{"generic " + named.GetKind(), named.GetValue()}, 1)
		} else {
			yield(resource{kind: "generic " + g.GetDiscreteResourceSpec().GetKind()}, g.GetDiscreteResourceSpec().GetValue())
		}
	}
}

// eachReservation calls yield with every resource that t holds.
func eachReservation(t *api.Task, yield func(resource, int64)) {
	eachResource(t.GetSpec().GetResources().GetReservations(), t.GetAssignedGenericResources(), yield)
}

// eviction describes how much of each short resource evicting a task would free.
type eviction struct {
	task  *api.Task
	frees []int64
	helps float64 // sum of the fractions of each shortage covered, each capped at 1
	costs float64 // the same sum without the cap
}

// chooseEvictions greedily picks tasks until nothing is short, preferring the most helpful and then
// the smallest. It then drops the picks that turned out to be unnecessary.
func chooseEvictions(short map[resource]int64, tasks []*api.Task) []*api.Task {
	kinds := slices.SortedFunc(maps.Keys(short), resource.compare)
	left := make([]int64, len(kinds)) // remaining shortage
	for i, of := range kinds {
		left[i] = short[of]
	}
	evictions := make([]eviction, 0, len(tasks))
	for _, t := range tasks {
		r := eviction{task: t, frees: make([]int64, len(kinds))}
		eachReservation(t, func(of resource, amount int64) {
			if i, ok := slices.BinarySearchFunc(kinds, of, resource.compare); ok {
				part := float64(amount) / float64(left[i])
				r.frees[i], r.helps, r.costs = r.frees[i]+amount, r.helps+min(part, 1), r.costs+part
			}
		})
		evictions = append(evictions, r)
	}
	slices.SortFunc(evictions, func(a, b eviction) int {
		return cmp.Or(cmp.Compare(b.helps, a.helps), cmp.Compare(a.costs, b.costs), model.ByCreation(b.task, a.task))
	})

	add := func(r eviction, sign int64) {
		for i, amount := range r.frees {
			left[i] += sign * amount
		}
	}
	isShort := func() bool { return slices.Max(left) > 0 }
	chosen := 0
	for ; chosen < len(evictions) && isShort(); chosen++ {
		add(evictions[chosen], -1)
	}
	var leave []*api.Task
	for _, r := range slices.Backward(evictions[:chosen]) {
		if add(r, 1); isShort() {
			add(r, -1)
			leave = append(leave, r.task)
		}
	}
	return leave
}
