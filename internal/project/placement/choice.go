package placement

import (
	"cmp"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file chooses the machine for a service that has none, or that has to leave it.

// joinProject is the last row of the table.
func (w Swarm) joinProject(svc *api.Service, t *api.Task, nodes Nodes) Decision {
	stack := claims.StackOf(svc)
	presence := w.presenceOf(stack, svc)
	usable := func(n *api.Node) bool {
		if presence.isOn(n) && reconnects(n) && allows(t.GetSpec(), n) {
			return true
		}
		return nodes.Fits(n) && !nodes.Refuses(n) && !LacksPath(w.declared[store.NameOf(svc)], n)
	}
	candidates := w.engines(usable)
	var n *api.Node
	if presence.isDeployed || w.MachineOf(svc) != nil {
		n = w.bestForDeployed(presence, candidates)
	} else { // its deploy has chosen no machine, as under an older leader
		n = w.bestForNew(stack, candidates, nil)
	}
	if n != nil && reconnects(n) {
		return Decision{Rule: AwaitsReconnection, Node: n, Waits: true}
	}
	return Decision{Rule: JoinsProject, Node: n}
}

// ProjectMachine returns the machine that a new service of a project would get if any suited it, or nil.
func (w Swarm) ProjectMachine(stack string) *api.Node {
	presence, candidates := w.presenceOf(stack, nil), w.engines(takesTasks)
	if presence.isDeployed {
		return w.bestForDeployed(presence, candidates)
	}
	return w.bestForNew(stack, candidates, nil)
}

// takesTasks reports whether n is active, and is ready or about to be.
func takesTasks(n *api.Node) bool { return isActive(n) && !model.NodeLost(n) }

// engines returns the nodes that run containers and meet a condition.
func (w Swarm) engines(meets func(*api.Node) bool) []*api.Node {
	var nodes []*api.Node
	for m := range pair.Machines(w.s.Nodes.Get, w.s.Nodes.All()) {
		if model.HasRuntime(m.Engine, model.RuntimeContainer) && meets(m.Engine) {
			nodes = append(nodes, m.Engine)
		}
	}
	return nodes
}

// presence is what a project has on each node, by ID.
type presence struct {
	data     map[string][]*skep.VolumeClaim
	services map[string]int
	// isDeployed is set if any of its single services has a machine.
	isDeployed bool
}

func (p presence) isOn(n *api.Node) bool { return len(p.data[n.Id]) > 0 || p.services[n.Id] > 0 }

// presenceOf leaves out the service except, which may be nil.
func (w Swarm) presenceOf(stack string, except *api.Service) presence {
	p, r := presence{data: w.heldData(stack), services: map[string]int{}}, recordOf(w.s, stack)
	for _, svc := range w.Services(stack) {
		if !IsSingle(svc.Spec) || except != nil && store.NameOf(svc) == store.NameOf(except) {
			continue
		}
		if n := w.presentNode(svc, r); n != nil {
			p.services[n.Id]++
		}
		p.isDeployed = p.isDeployed || w.machineOf(svc, r).node != nil
	}
	return p
}

// bestForDeployed prefers the machine with the project's held data, and then that with most of its single services.
func (w Swarm) bestForDeployed(p presence, candidates []*api.Node) *api.Node {
	return w.best(candidates, func(n *api.Node) []int { return []int{-len(p.data[n.Id]), -p.services[n.Id]} })
}

// bestForNew prefers the machine with what the project has already, then one that suits all its single services, then
// that of the swarm's proxy, and then a manager. suits may be nil.
func (w Swarm) bestForNew(stack string, candidates []*api.Node, suits func(*api.Service, *api.Node) bool) *api.Node {
	services := w.Services(stack)
	data, pins, proxies := w.claims.DataByNode(w.s, services), w.presenceOf(stack, nil).services, w.proxyNodes()
	return w.best(candidates, func(n *api.Node) []int {
		unsuited := 0
		for _, svc := range services {
			if IsSingle(svc.Spec) && !w.suits(svc, n, suits) {
				unsuited++
			}
		}
		return []int{-data[n.Id], -pins[n.Id], unsuited, oneIf(!proxies[n.Id]), oneIf(pair.Role(n) != api.NodeRole_MANAGER)}
	})
}

// suits reports whether n could run svc if it were empty. also, which may be nil, adds what the caller knows.
func (w Swarm) suits(svc *api.Service, n *api.Node, also func(*api.Service, *api.Node) bool) bool {
	task := svc.Spec.GetTask()
	lacksSocket := state.UsesReadSocket(state.WithReadSocket(svc.Spec).GetTask()) && !pair.ServesReadSocket(n)
	if !allows(task, n) || lacksSocket || pair.LacksImage(n, task.GetContainer().GetImage()) {
		return false
	}
	return !LacksPath(w.declared[store.NameOf(svc)], n) && (also == nil || also(svc, n))
}

// LacksPath reports whether another node has the source of a bind mount of a service, which may be nil, and n has not
// reported it.
func LacksPath(service *skep.StackService, n *api.Node) bool { return LackedPath(service, n) != nil }

// LackedPath returns such a path as the other node has reported it, or nil.
func LackedPath(service *skep.StackService, n *api.Node) *skep.NodePath {
	existing := slices.DeleteFunc(slices.Clone(service.GetMountFacts().GetPaths()), func(p *skep.NodePath) bool {
		return p.Kind == skep.NodePath_MISSING || isAlikeEverywhere(service.Spec, p.Path)
	})
	for _, p := range existing {
		onThisNode := func(o *skep.NodePath) bool { return o.NodeId == n.GetId() && o.Path == p.Path }
		if !slices.ContainsFunc(existing, onThisNode) {
			return p
		}
	}
	return nil
}

func (w Swarm) proxyNodes() map[string]bool {
	nodes := map[string]bool{}
	for _, p := range site.EachTask(site.Proxies(w.s)) {
		nodes[p.Task.GetNodeId()] = true
	}
	return nodes
}

// best returns the candidate with the lowest rank, or nil. Among equals it avoids an engine that is about to stop, and
// then takes the emptiest.
func (w Swarm) best(candidates []*api.Node, rank func(*api.Node) []int) *api.Node {
	if len(candidates) == 1 {
		return candidates[0]
	}
	var best *api.Node
	var bestRank []int
	for _, n := range candidates {
		r := append(rank(n), oneIf(pair.Machine{Engine: n}.EngineStopping()), w.load(n))
		if best == nil || cmp.Or(slices.Compare(r, bestRank), cmp.Compare(n.Id, best.Id)) < 0 {
			best, bestRank = n, r
		}
	}
	return best
}

func (w Swarm) load(n *api.Node) (tasks int) {
	for t := range w.s.TasksOn(n.Id) {
		if model.Wanted(t.GetDesiredState()) && model.HoldsResources(t.GetStatus().GetState()) {
			tasks++
		}
	}
	return tasks
}

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
