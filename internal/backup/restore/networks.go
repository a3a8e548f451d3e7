package restore

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/data/mounts"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// A local network does not reach beyond its node. When that is lost, the network's services go to one other node.

// networkNeighbours returns the services that had a local network on the node from, and that stacks and such networks
// connect to some services.
func networkNeighbours(s *store.Snapshot, services []string, from string) []*api.Service {
	tiesOf := func(svc *api.Service) []string {
		return append(mounts.LocalNetworkTies(svc), "stack "+claims.StackOf(svc))
	}
	var candidates []*api.Service
	for svc := range s.Services.All() {
		if len(mounts.LocalNetworkTies(svc)) == 0 || state.IsOneOff(svc.Spec) {
			continue
		}
		if p := mounts.PinOf(s, svc); p != nil && (p.NodeId == from || slices.Contains(p.FormerNodeIds, from)) {
			candidates = append(candidates, svc)
		}
	}
	var ties []string
	for _, name := range services {
		if svc, exists := s.Services.Named(name); exists {
			ties = append(ties, tiesOf(svc)...)
		}
	}
	return claims.Sharing(candidates, tiesOf, ties...)
}

// withFollowers appends to the services of a restore those that go with them. A service with data of its own waits for
// the restore of that, and so does one that shares its network namespace.
func withFollowers(s *store.Snapshot, services []string, from string) []string {
	all := mounts.WithNetworkPartners(s, services)
	if home, _ := s.Nodes.Get(from); !model.NodeLost(home) {
		return all
	}
	hasData := map[string]bool{}
	for _, c := range claims.List(s) {
		hasData[c.Service] = hasData[c.Service] || c.NodeId == from && claims.StateOf(c).Places()
	}
	for _, svc := range networkNeighbours(s, services, from) {
		partners := mounts.WithNetworkPartners(s, []string{store.NameOf(svc)})
		if !slices.Contains(all, store.NameOf(svc)) && !slices.ContainsFunc(partners, func(name string) bool { return hasData[name] }) {
			all = append(all, partners...)
		}
	}
	return all
}

// nodeWithRestOfNetwork returns the node to which the neighbours of the group's services have gone, or are going.
func (c *choice) nodeWithRestOfNetwork() (*api.Node, error) {
	neighbours := networkNeighbours(c.s, servicesOf(c.group), c.from)
	var nodeIDs []string
	for _, svc := range neighbours {
		nodeIDs = append(nodeIDs, pin.Node(svc.Spec.Task))
	}
	for _, r := range append(collection.VolumeRestores().All(c.s), c.plan.Restores...) {
		if ended(r) || r.Beside || r.From.GetNodeId() != c.from {
			continue
		}
		if slices.ContainsFunc(networkNeighbours(c.s, r.Services, c.from), func(svc *api.Service) bool { return slices.Contains(neighbours, svc) }) {
			nodeIDs = append(nodeIDs, r.To.NodeId)
		}
	}
	return c.firstThat(func(n *api.Node) bool { return slices.Contains(nodeIDs, n.GetId()) }), nil
}

// checkNetworks refuses to take services from a node that is up, and that keeps others on their local networks.
func (c *choice) checkNetworks(n *api.Node) error {
	if n == c.home || model.NodeLost(c.home) {
		return nil
	}
	left := mounts.LeftOnLocalNetworks(c.s, mounts.WithNetworkPartners(c.s, servicesOf(c.group)), c.from)
	if len(left) == 0 {
		return nil
	}
	return fmt.Errorf("its services share a local network with %s, which would stay on node %s: restore it there, "+
		"and move them all with 'swarmctl node drain %[2]s --move-data'", strings.Join(left, ", "), state.NodeName(c.home))
}
