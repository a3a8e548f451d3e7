package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// MaxMoves is the maximum number of moves in a RebalancePlan.
const MaxMoves = 1000

// RebalancePlan lists the moves that restore the spread of services.
type RebalancePlan struct {
	Moves []Move
	// Skipped lists the services that a move would improve but whose tasks must stay.
	Skipped []Skip
	// Truncated is set if more than MaxMoves moves are needed.
	Truncated bool
}

// Move relocates a running task to the node with the ID Target.
type Move struct {
	Task   *api.Task
	Target string
}

// Skip is a service that a plan leaves alone.
type Skip struct {
	Service *api.Service
	Reason  string
}

// RebalanceOptions select what Rebalance may move.
type RebalanceOptions struct {
	// Immovable returns why the tasks of a service must stay, or "".
	Immovable func(*api.Service) string
	// Singles also moves services with one replica, which have no spread of their own, from the nodes
	// with the most tasks to those with the fewest.
	Singles bool
}

// Rebalance plans the fewest moves after which no single move improves the spread of a replicated
// service, over its placement preferences and then over nodes. It ignores binpack services and moves
// no task off a paused node. The moves can be made in any order, because none relies on the capacity
// that another frees.
func Rebalance(s *store.Snapshot, services []*api.Service, options RebalanceOptions) RebalancePlan {
	r := &rebalancer{view: &view{}, s: s, options: options}
	r.Build(s)
	var singles []*balance
	for _, svc := range slices.SortedFunc(slices.Values(services), func(a, b *api.Service) int {
		return strings.Compare(a.GetSpec().GetAnnotations().GetName(), b.GetSpec().GetAnnotations().GetName())
	}) {
		replicas := svc.GetSpec().GetReplicated().GetReplicas()
		if replicas == 0 || replicas == 1 && !options.Singles || model.Packs(svc) {
			continue
		}
		switch b := r.newBalance(svc); {
		case b == nil:
		case replicas == 1:
			singles = append(singles, b)
		default:
			r.spread(b, r.hosts(b), 0)
		}
	}
	r.evenOut(singles)
	return r.plan
}

type rebalancer struct {
	*view
	s       *store.Snapshot
	options RebalanceOptions
	plan    RebalancePlan
}

// balance is the distribution of one service.
type balance struct {
	svc     *api.Service
	req     *requirements
	levels  []model.Level
	movable map[*node][]*api.Task // by slot
	checked bool                  // against RebalanceOptions.Immovable
	skipped bool
}

// host is a node with a service's task counts: one per spread level, outermost first, and then the
// node's own. The hosts of a branch share its counter.
type host struct {
	*node
	eligible bool
	counts   []*int32
}

// newBalance returns nil if svc has no task that could move.
func (r *rebalancer) newBalance(svc *api.Service) *balance {
	b := &balance{svc: svc, levels: model.Levels(svc.GetSpec().GetTask().GetPlacement()), movable: map[*node][]*api.Task{}}
	for _, t := range slices.SortedFunc(r.s.TasksOf(svc.GetId()), func(a, b *api.Task) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) }) {
		n := r.byID[t.GetNodeId()]
		if !active(t) || state.Outgoing(t) || !fit.Available(n.object) {
			continue
		}
		if b.movable[n] = append(b.movable[n], t); b.req == nil {
			replacement := model.Shallow(t)
			replacement.Spec = svc.GetSpec().GetTask() // the task's own placement may be obsolete
			b.req = requirementsOf(replacement)
		}
	}
	if b.req == nil {
		return nil
	}
	return b
}

// hosts returns the nodes that run a task of b or are eligible for one.
func (r *rebalancer) hosts(b *balance) []host {
	type branch struct {
		parent *int32
		value  string
	}
	var hosts []host
	counters := map[branch]*int32{}
	for _, n := range r.nodes {
		if n == nil || n.object == nil {
			continue
		}
		h, tasks := host{node: n, eligible: b.req.eligible(n.object)}, r.services[b.svc.GetId()].on(n)
		if !h.eligible && tasks == 0 {
			continue
		}
		var counter *int32
		for _, level := range b.levels {
			at := branch{counter, level.Value(n.object)}
			if counters[at] == nil {
				counters[at] = new(int32)
			}
			counter = counters[at]
			*counter += tasks
			h.counts = append(h.counts, counter)
		}
		h.counts = append(h.counts, &tasks)
		hosts = append(hosts, h)
	}
	return hosts
}

// spread evens out the branches at one depth, and then each branch within. A move between branches
// goes from the fullest node to the emptiest, so that it also serves the deeper levels.
func (r *rebalancer) spread(b *balance, hosts []host, depth int) {
	for {
		var from, to *host
		for i := range hosts {
			h := &hosts[i]
			if len(b.movable[h.node]) > 0 && (from == nil || compareHosts(h, from) > 0) {
				from = h
			}
			if h.eligible && (to == nil || compareHosts(h, to) < 0) && r.fits(b.req, h.node) {
				to = h
			}
		}
		if from == nil || to == nil || *from.counts[depth]-*to.counts[depth] < 2 {
			break
		}
		if !r.relocateTask(b, from.node, to.node) {
			return
		}
		for level := range from.counts {
			*from.counts[level]--
			*to.counts[level]++
		}
	}
	if depth == len(b.levels) {
		return
	}
	var order []*int32
	branches := map[*int32][]host{}
	for _, h := range hosts {
		if branches[h.counts[depth]] == nil {
			order = append(order, h.counts[depth])
		}
		branches[h.counts[depth]] = append(branches[h.counts[depth]], h)
	}
	for _, branch := range order {
		r.spread(b, branches[branch], depth+1)
	}
}

// compareHosts orders hosts from the emptiest to the fullest.
func compareHosts(a, b *host) int {
	return cmp.Or(slices.CompareFunc(a.counts, b.counts, func(x, y *int32) int { return cmp.Compare(*x, *y) }), compareLoad(a.node, b.node))
}

func compareLoad(a, b *node) int {
	return cmp.Or(cmp.Compare(a.active, b.active), strings.Compare(a.id, b.id))
}

// evenOut moves each single replica at most once, starting with the nodes that have the most tasks.
func (r *rebalancer) evenOut(singles []*balance) {
	byNode := map[*node][]*balance{}
	for _, b := range singles {
		for n := range b.movable {
			byNode[n] = append(byNode[n], b)
		}
	}
	for len(byNode) > 0 {
		var from, to *node
		for n := range byNode {
			if from == nil || compareLoad(n, from) > 0 {
				from = n
			}
		}
		b := byNode[from][0]
		if byNode[from] = byNode[from][1:]; len(byNode[from]) == 0 {
			delete(byNode, from)
		}
		for _, n := range r.nodes {
			if n != nil && from.active-n.active > 1 && (to == nil || compareLoad(n, to) < 0) && b.req.eligible(n.object) && r.fits(b.req, n) {
				to = n
			}
		}
		if to != nil {
			r.relocateTask(b, from, to)
		}
	}
}

// relocateTask adds a move to the plan and reserves its capacity. It returns false if the service must
// be skipped or the plan is full.
func (r *rebalancer) relocateTask(b *balance, from, to *node) bool {
	if !b.checked {
		reason := r.options.Immovable(b.svc)
		if b.checked, b.skipped = true, reason != ""; b.skipped {
			r.plan.Skipped = append(r.plan.Skipped, Skip{b.svc, reason})
		}
	}
	if b.skipped {
		return false
	}
	if len(r.plan.Moves) == MaxMoves {
		r.plan.Truncated = true
		return false
	}
	last := len(b.movable[from]) - 1
	t := b.movable[from][last]
	b.movable[from] = b.movable[from][:last]
	r.plan.Moves = append(r.plan.Moves, Move{t, to.id})

	next := model.Shallow(t)
	next.NodeId = to.id
	next.Volumes, _ = r.chooseVolumes(b.req, to)
	next.AssignedGenericResources = to.PickGeneric(b.req.Generic)
	r.addUsage(next, 1)
	from.active--
	return true
}
