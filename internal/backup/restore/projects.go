package restore

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// This file keeps a project on one machine through a restore.

// projectsOf returns the sorted names of the projects to which some services belong.
func projectsOf(s *store.Snapshot, services []string) (stacks []string) {
	for _, name := range services {
		if svc, exists := s.Services.Named(name); exists && state.IsProject(svc.Spec) {
			stacks = append(stacks, claims.StackOf(svc))
		}
	}
	slices.Sort(stacks)
	return slices.Compact(stacks)
}

// nodeWithProject returns the node to which other data of the group's project is going, or else that with most of its
// single services.
func (c *choice) nodeWithProject() (*api.Node, error) {
	stacks, count := projectsOf(c.s, servicesOf(c.group)), map[string]int{}
	for _, r := range append(collection.VolumeRestores().All(c.s), c.plan.Restores...) {
		isRelated := slices.ContainsFunc(projectsOf(c.s, r.Services), func(stack string) bool { return slices.Contains(stacks, stack) })
		if !isRelated || r.Beside || r.Phase == skep.VolumeRestore_ENDED {
			continue
		}
		if n := c.firstThat(func(n *api.Node) bool { return n.Id == r.To.GetNodeId() && c.fits(n) }); n != nil {
			return n, nil
		}
	}
	swarm := placement.New(c.s, claims.NewIndex(c.s))
	for _, stack := range stacks {
		for _, m := range swarm.Machines(stack) {
			count[m.NodeId]++
		}
	}
	var best *api.Node
	for _, n := range c.nodes {
		if count[n.Id] > count[best.GetId()] && c.fits(n) {
			best = n
		}
	}
	return best, nil
}

// warnOfHostUses names the services that come along to n, and will use that host in place of the former one.
func (c *choice) warnOfHostUses(n *api.Node) {
	if n == c.home || !isAbsent(c.home) {
		return
	}
	swarm := placement.New(c.s, claims.NewIndex(c.s))
	for _, stack := range projectsOf(c.s, servicesOf(c.group)) {
		for _, name := range swarm.WaitingFor(stack, c.from) {
			svc, _ := c.s.Services.Named(name)
			if tie := swarm.TieOf(svc); tie.Rule == placement.UsesHost {
				c.warn("service %s comes along, and will use %s on node %s", name, placement.NameUses(tie.Uses), state.NodeName(n))
			}
		}
	}
}

func isAbsent(n *api.Node) bool {
	return model.NodeLost(n) || n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN
}

// sendWaiting takes along the services of the restored projects that wait for the former node. It reports whether it has written.
func (p step) sendWaiting(r *skep.VolumeRestore) bool {
	s := p.Snapshot
	from, _ := s.Nodes.Get(r.From.GetNodeId())
	to, exists := s.Nodes.Get(r.To.NodeId)
	if !exists || from == to || !isAbsent(from) {
		return false
	}
	swarm := placement.New(s, claims.NewIndex(s))
	for _, stack := range projectsOf(s, r.Services) {
		if placement.Send(s, p.Out, stack, swarm.WaitingFor(stack, from.GetId()), to) {
			return true
		}
	}
	return false
}
