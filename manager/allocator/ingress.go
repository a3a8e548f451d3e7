package allocator

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/network/ingress"
	"skep/model"
)

// An engine builds one load balancer for each list of ingress ports among a service's tasks, and adds its
// virtual IP to the node. If an earlier list still has that address, the engine gives up without opening
// the ports or adding the task, and the last task of the earlier list then removes the address. So each
// list has an ingress address of its own, which stays reserved while a task has it.

// ingressPorts identifies a list of ingress ports as engines do: by numbers, protocols and order.
func ingressPorts(ports []*api.PortConfig) string {
	var list strings.Builder
	for _, c := range ports {
		if isIngressPort(c) {
			fmt.Fprintf(&list, " %d:%d/%d", c.GetPublishedPort(), c.GetTargetPort(), c.GetProtocol())
		}
	}
	return list.String()
}

// virtualIP returns the address of e on a network, or "".
func virtualIP(e *api.Endpoint, network string) string {
	for _, ip := range e.GetVirtualIps() {
		if ip.GetNetworkId() == network {
			return ip.GetAddr()
		}
	}
	return ""
}

// changeIngressIP returns the ingress address for svc when its list of ports changes to the given one.
func (p *planner) changeIngressIP(svc *api.Service, network *api.Network, list string) (string, *blocker) {
	// After a rollback, new tasks join the load balancer of those that were never replaced.
	for t := range p.s.TasksOf(svc.GetId()) {
		if model.Terminal(t.GetStatus().GetState()) || ingressPorts(t.GetEndpoint().GetPorts()) != list {
			continue
		}
		// An older manager may have left the address to the current list, or given it away.
		ip := virtualIP(t.GetEndpoint(), network.GetId())
		if addr, ok := addrOf(ip); ok && !p.held.has(allocationKey{network: network.GetId(), addr: addr}) {
			return ip, nil
		}
	}
	// Searching by list avoids the address of the one before last, which engines may not have dropped yet.
	addresses, blocked := p.addresses(network, &api.Service{Id: svc.GetId() + list}, nil)
	if blocked != nil {
		return "", blocked
	}
	return addresses[0], nil
}

// taskEndpoint returns the endpoint for a new task of svc, which may be nil. It is that of svc, unless the
// task has to list further entries to keep a port open (see package ingress). Such a list has an address of
// its own, so that it never shares one with tasks that an older manager gives the service's list.
func (p *planner) taskEndpoint(svc *api.Service) (*api.Endpoint, *blocker) {
	plain := svc.GetEndpoint()
	if plain == p.plain {
		return p.given, nil
	}
	ports, extended := p.entries.Extend(plain.GetPorts())
	if !extended || !ingress.EnginesOf(p.s).ListEarlierTargets() {
		return plain, nil
	}
	e, network := model.Shallow(plain), ingressOf(p.s)
	e.Ports, e.VirtualIps = ports, slices.Clone(plain.GetVirtualIps())
	for i, own := range e.VirtualIps {
		if own.GetNetworkId() != network.GetId() {
			continue
		}
		ip, blocked := p.changeIngressIP(svc, network, ingressPorts(ports))
		if blocked != nil {
			return nil, blocked
		}
		e.VirtualIps[i] = &api.Endpoint_VirtualIP{NetworkId: network.GetId(), Addr: ip}
	}
	return e, nil
}

// ingressIPOf returns the ingress virtual IP that t keeps reserved, and false if it has none.
func ingressIPOf(t *api.Task) (allocationKey, bool) {
	if len(t.GetNetworks()) == 0 || !model.IsIngress(t.GetNetworks()[0].GetNetwork().GetSpec()) {
		return allocationKey{}, false
	}
	network := t.GetNetworks()[0].GetNetwork().GetId()
	addr, ok := addrOf(virtualIP(t.GetEndpoint(), network))
	return allocationKey{network: network, addr: addr, shared: true}, ok
}

// taken reports whether an address is allocated, or still in use as a virtual IP.
func (a *allocations) taken(network string, addr netip.Addr) bool {
	own, shared := allocationKey{network: network, addr: addr}, allocationKey{network: network, addr: addr, shared: true}
	return a.has(own) || a.has(shared)
}
