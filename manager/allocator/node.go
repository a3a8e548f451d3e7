package allocator

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/engine/enginesafe"
	"skep/model"
)

// planNode gives a node an address on each network it needs and releases the others. A failure on one
// network does not block the rest.
func (p *planner) planNode(id string) []*blocker {
	n, ok := p.s.Nodes.Get(id)
	if !ok {
		return nil
	}
	var attachments []*api.NetworkAttachment
	var missing []*blocker
	for _, network := range p.nodeNetworks(n) {
		var existing []string
		for _, at := range n.GetAttachments() {
			if at.GetNetwork().GetId() == network.GetId() {
				existing = at.GetAddresses()
			}
		}
		addresses, blocked := p.addresses(network, n, existing)
		if blocked != nil {
			missing = append(missing, blocked)
			continue
		}
		attachments = append(attachments, &api.NetworkAttachment{Network: network, Addresses: addresses})
	}
	if !sameAttachments(attachments, n.GetAttachments()) {
		n = model.Shallow(n)
		n.Attachments = attachments
		p.out.Update(n)
	}
	return missing
}

// nodeNetworks returns the networks on which n needs an address.
func (p *planner) nodeNetworks(n *api.Node) []*api.Network {
	var networks []*api.Network
	ingress := ingressOf(p.s)
	if ingress != nil && model.BuildsOverlays(n) {
		networks = append(networks, withIngressFlag(ingress))
	}
	for _, id := range slices.Sorted(maps.Keys(p.held.nodeTasks[n.GetId()])) {
		// Skip removed networks that stopping tasks still refer to.
		if network, ok := p.s.Networks.Get(id); ok && hasSubnets(network) && network != ingress {
			networks = append(networks, network)
		}
	}
	return slices.DeleteFunc(networks, func(n *api.Network) bool { return enginesafe.NetworkProblem(n) != "" })
}

// sameAttachments reports whether a and b have equal networks and addresses.
func sameAttachments(a, b []*api.NetworkAttachment) bool {
	return slices.EqualFunc(a, b, func(x, y *api.NetworkAttachment) bool {
		return slices.Equal(x.GetAddresses(), y.GetAddresses()) &&
			(x.GetNetwork() == y.GetNetwork() || proto.Equal(x.GetNetwork(), y.GetNetwork()))
	})
}

// withIngressFlag returns the ingress network with Spec.Ingress set. Engines do not recognize the
// legacy label in a node's attachments, and would not set up the routing mesh.
func withIngressFlag(n *api.Network) *api.Network {
	if n.GetSpec().GetIngress() {
		return n
	}
	n = model.Shallow(n)
	n.Spec = model.Shallow(n.Spec)
	n.Spec.Ingress = true
	return n
}
