package move

import (
	"context"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/placement"
	"skep/model"
	"skep/store"
)

// A project's service that uses its host waits while that is drained. A drain with data therefore takes it along.

// hostUsers returns the names of those services on a node, by stack. It leaves out the ones that the user's constraints
// allow on none of the destinations: the ordinary drain names them.
func (p *planner) hostUsers(nodeID string, destinations []*skep.MoveEndpoint) map[string][]string {
	users := map[string][]string{}
	if !p.carries {
		return users
	}
	for svc := range p.s.Services.All() {
		if !placement.IsSingle(svc.Spec) {
			continue
		}
		tie := p.machines.TieOf(svc)
		mayGo := slices.ContainsFunc(destinations, func(to *skep.MoveEndpoint) bool { return p.userAllows(svc, to) })
		if tie.Rule == placement.UsesHost && tie.Node.GetId() == nodeID && mayGo {
			users[claims.StackOf(svc)] = append(users[claims.StackOf(svc)], store.NameOf(svc))
		}
	}
	return users
}

// userAllows is like model.MeetsConstraints, without the constraint by which a deploy says that a node lacks a folder.
func (p *planner) userAllows(svc *api.Service, to *skep.MoveEndpoint) bool {
	n, _ := p.s.Nodes.Get(to.NodeId)
	constraints := slices.Clone(svc.Spec.GetTask().GetPlacement().GetConstraints())
	constraints = slices.DeleteFunc(constraints, func(c string) bool { return c == exclusionOf(to.NodeId) })
	return model.MeetsConstraints(n, &api.Placement{Constraints: constraints})
}

// withHostUsers moves the services of the stacks of g from users to g.
func (p *planner) withHostUsers(g group, users map[string][]string) group {
	for _, svc := range g.existing(p.s) {
		g = g.with(users[claims.StackOf(svc)]...)
		delete(users, claims.StackOf(svc))
	}
	return g
}

// takeHostUsersAlong gives each stack a move for those of its services that no move of data takes.
func (p *planner) takeHostUsersAlong(ctx context.Context, users map[string][]string, from *skep.MoveEndpoint, destinations []*skep.MoveEndpoint) {
	for _, stack := range slices.Sorted(maps.Keys(users)) {
		p.addObstacles(p.place(ctx, group{}.with(users[stack]...), from, destinations).obstacles)
	}
}

// warnOfHostUse names what the services of m use of their machine, apart from data.
func (p *planner) warnOfHostUse(m *skep.VolumeMove) {
	for _, svc := range (group{services: m.Services}).existing(p.s) {
		var uses []string
		for _, use := range p.machines.HostUses(svc) {
			isData := use.Kind == placement.HostPath && claims.KindOf(svc, claims.Bind(use.Path)).IsData()
			if !isData && use.Kind != placement.HostPort { // a port has a warning of its own
				uses = append(uses, use.String())
			}
		}
		if m.CarriesServices && placement.IsSingle(svc.Spec) && len(uses) > 0 {
			p.warn("service %s uses %s: it will get that from node %s instead of node %s",
				store.NameOf(svc), strings.Join(uses, " and "), m.To.Hostname, m.From.Hostname)
		}
	}
}
