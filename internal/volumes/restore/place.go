package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

func endpointOf(n *api.Node) *skep.MoveEndpoint {
	return &skep.MoveEndpoint{NodeId: n.GetId(), Hostname: state.NodeName(n)}
}

func (p *planner) usable(n *api.Node) bool {
	_, err := operation.MachineOf(p.s, endpointOf(n))
	return err == nil
}

// repinned returns the spec of svc after a restore from one node to another, or nil if it does not change.
func repinned(svc *api.Service, from, to string) *api.ServiceSpec {
	if from == to || from == "" || coverage.PinnedTo(svc) != from {
		return nil
	}
	spec := proto.CloneOf(svc.Spec)
	constraints := spec.Task.Placement.Constraints
	constraints[slices.Index(constraints, coverage.PinPrefix+from)] = coverage.PinPrefix + to
	return spec
}

// unsuited returns the first of some services that could not run on n after a restore from a node, or nil.
func unsuited(s *store.Snapshot, services []string, from string, n *api.Node) *api.Service {
	for _, name := range services {
		if svc, exists := s.Services.Named(name); exists && !model.Job(svc.Spec) {
			if !model.Suits(n, cmp.Or(repinned(svc, from, n.GetId()), svc.Spec).GetTask()) {
				return svc
			}
		}
	}
	return nil
}

// restOf returns other data than the group, on a node that is up, that the replicas with some claims mount too, or nil.
// Without a group, the claims may be those of a removed service, which is taken to mount all that it has claimed.
func (p *planner) restOf(claimed []*skep.VolumeClaim, group []*coverage.Item) *coverage.Item {
	mounted := func(c *skep.VolumeClaim) bool {
		svc, exists := p.s.Services.Named(c.Service)
		if !exists {
			return group == nil
		}
		replica := &api.Task{ServiceId: svc.Id, Slot: c.Slot, Spec: svc.Spec.GetTask()}
		return c.Slot != 0 && slices.ContainsFunc(claims.Mounts(svc, replica), func(m claims.Mount) bool { return m.Source == c.Source })
	}
	sameReplica := func(c *skep.VolumeClaim) bool {
		return slices.ContainsFunc(claimed, func(o *skep.VolumeClaim) bool {
			return o.Service == c.Service && o.Slot == c.Slot && mounted(o) && mounted(c)
		})
	}
	for _, i := range p.items {
		if !i.Lost() && !slices.Contains(group, i) && slices.ContainsFunc(i.Claims, sameReplica) {
			return i
		}
	}
	return nil
}

// destination returns the node for a group, which is empty for data that no service has. rest is the result of
// [planner.restOf]. beside means that the services stay where they are.
func (p *planner) destination(group []*coverage.Item, rest *coverage.Item, beside bool) (*api.Node, error) {
	var home *api.Node
	var from string
	if len(group) > 0 {
		home, from = group[0].Node, group[0].NodeID
	}
	services := servicesOf(group)
	suits := func(n *api.Node) bool {
		return beside || n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE && unsuited(p.s, services, from, n) == nil
	}
	fits := func(n *api.Node) bool { return suits(n) && (beside || p.withoutRoom(group, n) == nil) }
	var candidates []*api.Node
	for _, m := range claims.Paired(p.s) {
		if p.usable(m.Engine) && (beside || p.collision(group, m.Engine) == nil) {
			candidates = append(candidates, m.Engine)
		}
	}
	slices.SortFunc(candidates, func(a, b *api.Node) int {
		return cmp.Or(p.load(a)-p.load(b), strings.Compare(state.NodeName(a), state.NodeName(b)), strings.Compare(a.Id, b.Id))
	})
	present := func(i *coverage.Item) bool { return !i.Lost() }
	var chosen *api.Node
	suited, fitting := slices.IndexFunc(candidates, suits), slices.IndexFunc(candidates, fits)
	switch {
	case p.request.To != "":
		n, exists := p.s.Nodes.Get(p.request.To)
		if !exists {
			return nil, fmt.Errorf("node %.80q was not found", p.request.To)
		}
		chosen = pair.MachineOf(p.s.Nodes.Get, n).Engine
		if _, err := operation.MachineOf(p.s, endpointOf(chosen)); err != nil || beside {
			return chosen, err
		}
		// The services would stop, or start elsewhere without the data.
		if chosen != home && !suits(chosen) && (suited >= 0 || !model.NodeLost(home)) {
			return nil, fmt.Errorf("node %s takes no new tasks, or does not suit the services %s: choose another node",
				state.NodeName(chosen), strings.Join(services, ", "))
		}
		if err := p.collision(group, chosen); err != nil {
			return nil, err
		}
		if svc := p.withoutRoom(group, chosen); svc != nil && (fitting >= 0 || !model.NodeLost(home)) {
			return nil, fmt.Errorf("%s: make room, or choose another node", operation.NoRoom(state.NodeName(chosen), svc))
		}
	case rest != nil && slices.Contains(candidates, rest.Node) && !slices.ContainsFunc(group, present):
		chosen = rest.Node
	case p.usable(home):
		chosen = home
	case !model.NodeLost(home):
		_, err := operation.MachineOf(p.s, endpointOf(home))
		return nil, fmt.Errorf("%w: fix that problem, or choose another node with --to", err)
	case len(candidates) == 0:
		return nil, errors.New("no node can take it: join a Docker Engine with swarmd that has no volume or folder with the same name")
	case fitting >= 0:
		chosen = candidates[fitting]
	default:
		chosen = candidates[max(suited, 0)]
	}
	if rest != nil && chosen != rest.Node && len(group) > 0 {
		return nil, fmt.Errorf("its services could not start on node %s, because they also need %s of node %s: "+
			"restore it there with --to, or first move or release that data", state.NodeName(chosen), coverage.Title(rest.Name), rest.Hostname)
	}
	switch availability := chosen.GetSpec().GetAvailability(); {
	case beside || len(services) == 0:
	case availability == api.NodeSpec_PAUSE && chosen == home:
		return nil, fmt.Errorf("node %s is paused, so the services %s would stop and not start again: "+
			"make it active, or choose another node with --to", state.NodeName(chosen), strings.Join(services, ", "))
	case availability != api.NodeSpec_ACTIVE:
		p.warn("node %s takes no new tasks, so the services %s will wait until it is active", state.NodeName(chosen), strings.Join(services, ", "))
	}
	if svc := unsuited(p.s, services, from, chosen); svc != nil && !beside {
		p.warn("service %s will wait, because node %s does not meet its constraints (%s): label the node, or change them",
			store.NameOf(svc), state.NodeName(chosen), strings.Join(svc.Spec.Task.GetPlacement().GetConstraints(), ", "))
	}
	if svc := p.withoutRoom(group, chosen); svc != nil && !beside {
		p.warn("%s, which will wait until you make room", operation.NoRoom(state.NodeName(chosen), svc))
	}
	return chosen, nil
}

// withoutRoom returns a service of a group that does not fit on n, or nil. They fit where they are.
func (p *planner) withoutRoom(group []*coverage.Item, n *api.Node) *api.Service {
	if len(group) == 0 || group[0].Node == n {
		return nil
	}
	restores := append(collection.VolumeRestores().All(p.s), p.plan.Restores...)
	arriving := operation.Arriving(p.s, n.GetId(), collection.VolumeMoves().All(p.s), restores)
	return operation.WithoutRoom(p.s, pair.MachineOf(p.s.Nodes.Get, n), arriving, operation.Replicas(p.s, claimsOf(group)))
}

// collision returns an error if n has, or is about to get, other data with a name in the group.
func (p *planner) collision(group []*coverage.Item, n *api.Node) error {
	for _, i := range group {
		has := slices.ContainsFunc(p.items, func(o *coverage.Item) bool {
			return o.Name == i.Name && o.Node == n && o.Exempt() == "" && !slices.Contains(group, o)
		})
		gets := slices.ContainsFunc(p.plan.Restores, func(r *skep.VolumeRestore) bool {
			return r.To.NodeId == n.GetId() && slices.Contains(operation.RestoredNames(r), i.Name)
		})
		if has || gets {
			return fmt.Errorf("node %s has its own %s: choose another node", state.NodeName(n), coverage.Title(i.Name))
		}
	}
	return nil
}

// load counts the data that n has, and that it gets by the plan so far.
func (p *planner) load(n *api.Node) (count int) {
	for _, i := range p.items {
		if i.Node == n {
			count++
		}
	}
	for _, r := range p.plan.Restores {
		if r.To.NodeId == n.GetId() {
			count += len(r.Data)
		}
	}
	return count
}

func servicesOf(group []*coverage.Item) []string {
	var services []string
	for _, i := range group {
		services = append(services, i.Services...)
	}
	slices.Sort(services)
	return slices.Compact(services)
}

func claimsOf(group []*coverage.Item) []*skep.VolumeClaim {
	var claimed []*skep.VolumeClaim
	for _, i := range group {
		claimed = append(claimed, i.Claims...)
	}
	return claimed
}
