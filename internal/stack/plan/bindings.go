package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
)

// portNumber identifies a port of a machine, whatever its address.
type portNumber struct {
	number   uint32
	protocol string
}

func (p portNumber) String() string { return fmt.Sprintf("%d/%s", p.number, p.protocol) }

// binding is a fixed port that a service opens on a machine.
type binding struct {
	portNumber
	// address is the zero value for all addresses.
	address netip.Addr
	target  uint32
	// onMesh is set if every node opens the port, and not only those with a task.
	onMesh bool
	// inEndpoint is set for a port in the service's EndpointSpec. The control API already rejects a conflict between two
	// such ports if either is in the routing mesh.
	inEndpoint bool
}

// bindingsOf returns the ports of a service, apart from those that the swarm or an engine chooses.
func bindingsOf(spec *api.ServiceSpec) (bindings []binding) {
	for _, p := range spec.GetEndpoint().GetPorts() {
		if p.PublishedPort != 0 {
			number := portNumber{p.PublishedPort, strings.ToLower(p.Protocol.String())}
			onMesh := p.PublishMode == api.PortConfig_INGRESS
			bindings = append(bindings, binding{portNumber: number, target: p.TargetPort, onMesh: onMesh, inEndpoint: true})
		}
	}
	for _, p := range state.HostSettingsOf(spec.GetTask()).Ports {
		address, _ := netip.ParseAddr(p.Address)
		if number, err := strconv.ParseUint(p.Published, 10, 16); err == nil {
			bindings = append(bindings, binding{portNumber: portNumber{uint32(number), p.Protocol}, address: address, target: p.Target})
		}
	}
	onLoopback, _ := state.LoopbackPorts(spec.GetTask()) // a stored spec is valid
	for _, p := range onLoopback {
		number := portNumber{uint32(p.Listen.Port()), "tcp"}
		bindings = append(bindings, binding{portNumber: number, address: p.Listen.Addr(), target: uint32(p.Target)})
	}
	return bindings
}

func (b binding) onAllAddresses() bool { return !b.address.IsValid() }

// isTakenBy reports whether the socket or container described by holder prevents b from being opened.
func (b binding) isTakenBy(holder *skep.PortHolder) bool {
	if b.portNumber != (portNumber{holder.Port, holder.Protocol}) {
		return false
	}
	switch held, _ := netip.ParseAddr(holder.Address); held {
	case netip.IPv6Unspecified(): // such a socket normally accepts IPv4 too
		return true
	case netip.IPv4Unspecified():
		return !b.address.Is6()
	default:
		return b.onAllAddresses() || b.address == held
	}
}

// heldBy describes b as a port that a container has.
func (b binding) heldBy(container string) *skep.PortHolder {
	address := cmp.Or(b.address, netip.IPv4Unspecified())
	return &skep.PortHolder{Address: address.String(), Port: b.number, Protocol: b.protocol, Container: container}
}

// entryOn returns the entry for a Compose file's "ports" list that opens b on one address.
func (b binding) entryOn(address string) string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%d:%d/%s", address, b.number, b.target, b.protocol), "/tcp")
}

// newBindings returns, by service name, the ports that a deployment opens and that no service of the stack had before.
func newBindings(p *Prediction) map[string][]binding {
	had := map[portNumber][]binding{}
	for _, svc := range lookup.ServicesOf(p.Before, p.Plan.Stack) {
		for _, b := range bindingsOf(svc.GetSpec()) {
			had[b.portNumber] = append(had[b.portNumber], b)
		}
	}
	wasOpen := func(b binding) bool {
		return slices.ContainsFunc(had[b.portNumber], func(old binding) bool { return old.onAllAddresses() || old.address == b.address })
	}
	added := map[string][]binding{}
	for name, service := range p.services {
		if bindings := slices.DeleteFunc(bindingsOf(service.Spec), wasOpen); len(bindings) > 0 {
			added[name] = bindings
		}
	}
	return added
}

// serviceBinding is a port of a deployed service.
type serviceBinding struct {
	binding
	service *api.Service
}

// bindingsOfOthers returns the ports of the services that are not in the stack of a deployment.
func bindingsOfOthers(p *Prediction) map[portNumber][]serviceBinding {
	others := map[portNumber][]serviceBinding{}
	byName := func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) }
	for _, svc := range slices.SortedFunc(p.Before.Services.All(), byName) {
		if claims.StackOf(svc) == p.Plan.Stack {
			continue
		}
		for _, b := range bindingsOf(svc.GetSpec()) {
			others[b.portNumber] = append(others[b.portNumber], serviceBinding{b, svc})
		}
	}
	return others
}
