package restore

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/data/transfer"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func endpointOf(n *api.Node) *skep.MoveEndpoint {
	return &skep.MoveEndpoint{NodeId: n.GetId(), Hostname: state.NodeName(n)}
}

func (p *planner) usable(n *api.Node) bool {
	_, err := transfer.MachineOf(p.s, endpointOf(n))
	return err == nil
}

// unsuited returns the first of some services that could not run on n after a restore from a node, or nil.
func unsuited(s *store.Snapshot, services []string, from string, n *api.Node) *api.Service {
	for _, name := range mounts.WithNetworkPartners(s, services) {
		if svc, exists := s.Services.Named(name); exists && !model.Job(svc.Spec) {
			if !model.Suits(n, pin.Moved(mounts.WithNetworksOf(s, from, svc.Spec.GetTask()), from, n.GetId())) {
				return svc
			}
		}
	}
	return nil
}

// whyUnsuited says why n cannot run a task. It continues a sentence about the node.
func whyUnsuited(n *api.Node, task *api.TaskSpec) string {
	if lacked := pair.Lacks(n, task); len(lacked) > 0 {
		return "lacks " + state.NeedsText(lacked)
	}
	if pair.LacksImage(n, task.GetContainer().GetImage()) {
		return pair.WhyNoImages(n)
	}
	return "does not meet its constraints (" + strings.Join(task.GetPlacement().GetConstraints(), ", ") + "): label the node, or change them"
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
		return c.Slot != 0 && slices.ContainsFunc(claims.Claimable(svc, replica), func(m claims.Mount) bool { return m.Source == c.Source })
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

// withoutRoom returns a service of a group that does not fit on n, or nil. They fit where they are.
func (p *planner) withoutRoom(group []*coverage.Item, n *api.Node) *api.Service {
	if len(group) == 0 || group[0].Node == n {
		return nil
	}
	restores := append(collection.VolumeRestores().All(p.s), p.plan.Restores...)
	arriving := transfer.Arriving(p.s, n.GetId(), collection.VolumeMoves().All(p.s), restores)
	return transfer.WithoutRoom(p.s, pair.MachineOf(p.s.Nodes.Get, n), arriving, transfer.Replicas(p.s, claimsOf(group)))
}

// collision returns an error if n has, or is about to get, other data with a name in the group.
func (p *planner) collision(group []*coverage.Item, n *api.Node) error {
	for _, i := range group {
		has := slices.ContainsFunc(p.items, func(o *coverage.Item) bool {
			return o.Name == i.Name && o.Node == n && o.Exempt() == "" && !slices.Contains(group, o)
		})
		gets := slices.ContainsFunc(p.plan.Restores, func(r *skep.VolumeRestore) bool {
			return r.To.NodeId == n.GetId() && slices.Contains(transfer.RestoredNames(r), i.Name)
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
