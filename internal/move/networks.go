package move

import (
	"context"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/hostsettings"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// A local network does not reach beyond its node, so its services move together.

// localNetworks returns the names of the local networks that the services of g join.
func (g group) localNetworks(s *store.Snapshot) []string {
	var tasks []*api.TaskSpec
	for _, svc := range g.existing(s) {
		tasks = append(tasks, svc.Spec.Task)
	}
	return state.LocalNetworkNames(tasks...)
}

// networksAtSource returns the local networks of g that their node has, with the containers that are no tasks.
func (p *planner) networksAtSource(ctx context.Context, g group, from *skep.MoveEndpoint) []*skep.LocalNetwork {
	names := g.localNetworks(p.s)
	if len(names) == 0 {
		return nil
	}
	n, _ := p.s.Nodes.Get(from.NodeId)
	return hostsettings.Networks(ctx, p.nodes.Ask, p.s, pair.MachineOf(p.s.Nodes.Get, n), names)
}

// splitNetworks returns what keeps one volume from moving: its project shares a local network with others.
func (p *planner) splitNetworks(ctx context.Context, g group, volume string, from *skep.MoveEndpoint) (obstacles []string) {
	var projects []string
	for _, c := range g.claims {
		if svc, exists := p.s.Services.Named(c.Service); exists && c.Volume == volume && claims.StackOf(svc) != "" {
			projects = append(projects, claims.StackOf(svc))
		}
	}
	atSource := p.networksAtSource(ctx, g, from)
	for _, name := range g.localNetworks(p.s) {
		others := &skep.LocalNetwork{Members: hostsettings.ServiceMembers(p.s, from.NodeId, name)}
		if i := slices.IndexFunc(atSource, func(n *skep.LocalNetwork) bool { return n.Name == name }); i >= 0 {
			others.Members = append(others.Members, atSource[i].Members...)
		}
		others.Members = slices.DeleteFunc(others.Members, func(m *skep.LocalNetworkMember) bool { return slices.Contains(projects, m.Project) })
		if len(others.Members) > 0 {
			obstacles = append(obstacles, fmt.Sprintf("the move would split the local network %s, which also has %s: "+
				"move all its services with 'swarmctl node drain %s --move-data'", name, hostsettings.MemberNames(others), from.Hostname))
		}
	}
	return obstacles
}

// warnOfContainersLeft names the containers that m cuts off from its services.
func (p *planner) warnOfContainersLeft(ctx context.Context, m *skep.VolumeMove) {
	for _, n := range p.networksAtSource(ctx, group{services: m.Services}, m.From) {
		if len(n.Members) > 0 {
			p.warn("these containers stay on node %s, and lose the services on network %s: %s", m.From.Hostname, n.Name, hostsettings.MemberNames(n))
		}
	}
}
