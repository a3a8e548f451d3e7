package allocator

import (
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// The range of dynamically assigned ingress ports.
const firstPort, lastPort = 30000, 32767

func (p *planner) planService(k key) *blocker {
	svc, ok := p.s.Services.Get(k.id)
	if !ok {
		return nil
	}
	if k.tasks {
		p.retryTasks(k.id) // the new spec may unblock them
	}
	_, blocked := p.allocateService(svc)
	return blocked
}

// retryTasks queues the unallocated tasks of a service.
func (p *planner) retryTasks(service string) {
	for t := range p.s.TasksOf(service) {
		if needsAllocation(t) {
			p.out.Again(key{kind: store.KindTask, id: t.GetId()})
		}
	}
}

// allocateService allocates the endpoint of svc and returns the updated service.
func (p *planner) allocateService(svc *api.Service) (*api.Service, *blocker) {
	if p.service == svc {
		return svc, p.serviceBlocker
	}
	endpoint, blocked := p.endpoint(svc)
	if blocked == nil && !proto.Equal(endpoint, svc.GetEndpoint()) {
		svc = model.Shallow(svc)
		svc.Endpoint = endpoint
		p.out.Update(svc)
	}
	if k := (key{kind: store.KindService, id: svc.GetId()}); blocked == nil && len(p.waiting.at[k]) > 0 {
		// Its tasks wait in the same queue, but may need nothing from it themselves.
		p.waiting.drop(k)
		p.retryTasks(svc.GetId())
	}
	p.service, p.serviceBlocker = svc, blocked
	return svc, blocked
}

// endpoint returns the endpoint of svc, or nil if it would be empty. A DNS round robin service always
// has one, because model.Outdated detects mode changes from the task's copy.
func (p *planner) endpoint(svc *api.Service) (*api.Endpoint, *blocker) {
	spec := svc.GetSpec().GetEndpoint()
	e := &api.Endpoint{Spec: spec}
	if e.Spec == nil {
		e.Spec = &api.EndpointSpec{}
	}
	var blocked *blocker
	if e.Ports, blocked = p.ports(svc); blocked != nil {
		return nil, blocked
	}
	if spec.GetMode() == api.EndpointSpec_VIP {
		if e.VirtualIps, blocked = p.virtualIPs(svc, e.Ports); blocked != nil {
			return nil, blocked
		}
	}
	if len(e.Ports)+len(e.VirtualIps) == 0 && spec.GetMode() == api.EndpointSpec_VIP {
		return nil, nil
	}
	return e, nil
}

// ports returns the published ports of svc, with a number assigned to every ingress port.
func (p *planner) ports(svc *api.Service) ([]*api.PortConfig, *blocker) {
	var ports []*api.PortConfig
	own := map[port]bool{} // assigned in this call
	has := map[port]bool{}
	for _, c := range svc.GetEndpoint().GetPorts() {
		has[portOf(c)] = isIngressPort(c)
	}
	for _, c := range svc.GetSpec().GetEndpoint().GetPorts() {
		switch number := portOf(c); {
		case !isIngressPort(c):
		case c.GetPublishedPort() == 0:
			free, ok := p.dynamicPort(svc, c, own)
			if !ok {
				return nil, blockedOn(anyPortQueue(c.GetProtocol()),
					"port %s cannot be published: all ports from %d to %d are in use; publish another, or remove services",
					model.PortText(c), firstPort, lastPort)
			}
			c = model.Shallow(c)
			c.PublishedPort = free
		case !has[number] && p.held.heldByOther(allocationKey{port: number}, svc):
			return nil, blockedOn(portQueue(number),
				"port %s cannot be published: another service has it; publish another, or remove that service", model.PortText(c))
		}
		own[portOf(c)] = true
		ports = append(ports, c)
	}
	return ports, nil
}

// dynamicPort returns the number already assigned to want, or else the lowest free one.
func (p *planner) dynamicPort(svc *api.Service, want *api.PortConfig, own map[port]bool) (uint32, bool) {
	for _, c := range svc.GetEndpoint().GetPorts() {
		if n := c.GetPublishedPort(); isIngressPort(c) && n >= firstPort && n <= lastPort && !own[portOf(c)] &&
			c.GetName() == want.GetName() && c.GetProtocol() == want.GetProtocol() && c.GetTargetPort() == want.GetTargetPort() {
			return n, true
		}
	}
	for n := uint32(firstPort); n <= lastPort; n++ {
		if at := (port{n, want.GetProtocol()}); !own[at] && !p.held.has(allocationKey{port: at}) {
			return n, true
		}
	}
	return 0, false
}

// virtualIPs allocates an address for svc on each of its networks. ports are its allocated ports.
func (p *planner) virtualIPs(svc *api.Service, ports []*api.PortConfig) ([]*api.Endpoint_VirtualIP, *blocker) {
	var ips []*api.Endpoint_VirtualIP
	networks, blocked := p.networks(svc, svc.GetSpec().GetTask())
	if blocked != nil {
		return nil, blocked
	}
	for _, n := range networks {
		if !hasSubnets(n.network) {
			continue
		}
		var existing []string
		if ip := virtualIP(svc.GetEndpoint(), n.network.GetId()); ip != "" {
			existing = []string{ip}
		}
		portsChanged := ingressPorts(svc.GetEndpoint().GetPorts()) != ingressPorts(ports)
		if model.IsIngress(n.network.GetSpec()) && portsChanged {
			ip, blocked := p.changeIngressIP(svc, n.network, ingressPorts(ports))
			if blocked != nil {
				return nil, blocked
			}
			existing = []string{ip}
		}
		addresses, blocked := p.addresses(n.network, svc, existing)
		if blocked != nil {
			return nil, blocked
		}
		ips = append(ips, &api.Endpoint_VirtualIP{NetworkId: n.network.GetId(), Addr: addresses[0]})
	}
	return ips, nil
}

// networkRef is a resolved network with its attachment config.
type networkRef struct {
	network *api.Network
	config  *api.NetworkAttachmentConfig
}

// networks resolves the networks of a task spec, starting with the ingress network if svc publishes
// ports through it. svc may be nil.
func (p *planner) networks(svc *api.Service, spec *api.TaskSpec) ([]networkRef, *blocker) {
	var networks []networkRef
	for _, c := range svc.GetSpec().GetEndpoint().GetPorts() {
		if !isIngressPort(c) {
			continue
		}
		ingress := ingressOf(p.s)
		if ingress == nil {
			return nil, blockedOn(ingressQueue,
				"port %s needs the ingress network, which does not exist: "+
					"create one with 'swarmctl network create --ingress', or publish it with mode=host", model.PortText(c))
		}
		networks = append(networks, networkRef{ingress, nil})
		break
	}
	wanted := spec.GetNetworks()
	if len(wanted) == 0 {
		wanted = svc.GetSpec().GetNetworks()
	}
	for _, config := range wanted {
		n, ok := p.s.Networks.Get(config.GetTarget())
		if !ok {
			if n, ok = p.s.Networks.Named(config.GetTarget()); !ok {
				return nil, blockedOn(networkQueue(config.GetTarget()),
					"network %.80s does not exist: create it, or leave it out of the service", config.GetTarget())
			}
		}
		// A network listed by both ID and name is attached once.
		if !slices.ContainsFunc(networks, func(j networkRef) bool { return j.network == n }) {
			networks = append(networks, networkRef{n, config})
		}
	}
	return networks, nil
}

func ingressOf(s *store.Snapshot) *api.Network {
	for n := range s.Networks.All() {
		if model.IsIngress(n.GetSpec()) {
			return n
		}
	}
	return nil
}

// hasSubnets reports whether the managers assign addresses on n. They do not on node-local networks.
func hasSubnets(n *api.Network) bool { return len(n.GetIpam().GetConfigs()) > 0 }

// addresses allocates addresses for o on n, in CIDR notation. It grants the requested ones unless
// another object holds them, then adds one for each remaining address family of n, IPv4 first.
// It does not choose an address in avoid.
func (p *planner) addresses(n *api.Network, o store.Object, requested []string, avoid ...string) ([]string, *blocker) {
	var got []string
	name := n.GetSpec().GetAnnotations().GetName()
	subnets := subnetsOf(n)
	done := map[int]bool{} // by address length in bits
	for _, text := range requested {
		a, ok := addrOf(text)
		if !ok {
			return nil, blockedOn(networkQueue(n.GetId()), "invalid address %.80q; write it as 10.0.1.7", text)
		}
		i := indexOf(subnets, a)
		if i < 0 {
			return nil, blockedOn(networkQueue(n.GetId()),
				"address %v is not assignable in network %s (%s); choose another",
				a, name, subnetText(subnets))
		}
		if p.held.heldByOther(allocationKey{network: n.GetId(), addr: a}, o) {
			return nil, blockedOn(addressQueue(n.GetId(), a),
				"address %v of network %s is in use; choose another, or wait until it is free", a, name)
		}
		done[a.BitLen()] = true
		got = append(got, netip.PrefixFrom(a, subnets[i].prefix.Bits()).String())
	}
	taken := func(a netip.Addr) bool {
		return p.held.taken(n.GetId(), a) ||
			slices.ContainsFunc(avoid, func(text string) bool { other, _ := addrOf(text); return other == a })
	}
	for _, family := range []int{32, 128} {
		hasFamily, size := false, uint64(0)
		for _, s := range subnets {
			if s.prefix.Addr().BitLen() != family || done[family] {
				continue
			}
			hasFamily, size = true, size+s.size()
			if a, ok := s.choose(o.GetId(), taken); ok {
				done[family] = true
				got = append(got, netip.PrefixFrom(a, s.prefix.Bits()).String())
			}
		}
		if hasFamily && !done[family] {
			return nil, blockedOn(anyAddressQueue(n.GetId()),
				"%s: %s is full (capacity %d); "+
					"stop tasks that are on it, or use a network with a larger subnet", state.NoFreeAddress(name), subnetText(subnets), size)
		}
	}
	return got, nil
}

func indexOf(subnets []subnet, a netip.Addr) int {
	for i, s := range subnets {
		if s.assignable(a) {
			return i
		}
	}
	return -1
}

func subnetText(subnets []subnet) string {
	texts := make([]string, len(subnets))
	for i, s := range subnets {
		texts[i] = s.prefix.String()
	}
	return strings.Join(texts, ", ")
}
