package site

import (
	"net/netip"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/model"
)

// ClosedPorts compares the sockets of a task with the ports of its service, and returns nil if they agree. Many files
// publish ports that their program opens only if it is configured to, so one open port excuses the other published ones.
func (svc Service) ClosedPorts(t *api.Task, sockets *skep.TaskSockets, proxies []Proxy) *skep.ClosedPorts {
	open := openPortsOf(t, parseSockets(sockets), proxies)
	ports := targetPorts(t.GetEndpoint().GetPorts())
	anyOpen := slices.ContainsFunc(ports, func(port uint32) bool { return open.published[port] })
	ports = slices.DeleteFunc(ports, func(port uint32) bool { return open.published[port] || anyOpen && !open.bound[port] })
	for _, port := range svc.RoutedPorts {
		if !open.routed[port] {
			ports = append(ports, port)
		}
	}
	if len(ports) == 0 {
		return nil
	}
	slices.Sort(ports)
	ports = slices.Compact(ports)
	closed := &skep.ClosedPorts{Ports: ports[:min(len(ports), maxListed)], RunningSince: timestamppb.New(model.StateChangedAt(t))}
	closed.Listening = Listening(sockets)
	return closed
}

// PortRow says in which way the port of a site is closed, or returns the zero row. closed may be nil.
func (svc Service) PortRow(st Site, closed *skep.ClosedPorts) verdict.Row {
	if closed == nil {
		return verdict.Unchecked
	}
	for _, server := range svc.labels.serversOf(st) {
		onLoopback := func(socket string) bool {
			address, _ := netip.ParseAddrPort(socket)
			return uint32(address.Port()) == server.Port && address.Addr().IsLoopback()
		}
		onOtherNetwork := func(socket string) bool {
			address, _ := netip.ParseAddrPort(socket)
			return uint32(address.Port()) == server.Port && !address.Addr().IsLoopback()
		}
		switch {
		case !slices.Contains(closed.Ports, server.Port):
		case len(closed.Listening) == 0:
			return verdict.NoPort
		case slices.ContainsFunc(closed.Listening, onOtherNetwork):
			return verdict.OtherNetwork
		case slices.ContainsFunc(closed.Listening, onLoopback):
			return verdict.Loopback
		default:
			return verdict.OtherPort
		}
	}
	return verdict.Unchecked
}

// Listening returns the first few addresses of a task's sockets, for a message.
func Listening(sockets *skep.TaskSockets) (addresses []string) {
	all := parseSockets(sockets)
	for _, address := range all[:min(len(all), maxListed)] {
		addresses = append(addresses, address.String())
	}
	return addresses
}

// FixedPorts returns the ports of those addresses that other containers can reach, in order. It leaves out the range
// from which Linux chooses a port for a program that names none.
func FixedPorts(addresses []string) (ports []uint32) {
	const firstEphemeral = 32768
	for _, socket := range parseSockets(&skep.TaskSockets{Listening: addresses}) {
		if !socket.Addr().IsLoopback() && socket.Port() < firstEphemeral {
			ports = append(ports, uint32(socket.Port()))
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// openPorts holds the ports on which a task listens: on any address, on one that a published port leads to, and on one
// that a proxy reaches.
type openPorts struct{ bound, published, routed map[uint32]bool }

func openPortsOf(t *api.Task, listening []netip.AddrPort, proxies []Proxy) openPorts {
	open := openPorts{bound: map[uint32]bool{}, published: map[uint32]bool{}, routed: map[uint32]bool{}}
	for _, socket := range listening {
		port := uint32(socket.Port())
		open.bound[port] = true
		if socket.Addr().IsLoopback() {
			continue
		}
		// A program that binds to its host name, as Next.js does, has the address of just one overlay network.
		network := networkWith(t, socket.Addr())
		open.published[port] = open.published[port] || network == nil || network.GetSpec().GetIngress()
		open.routed[port] = open.routed[port] || network == nil || mayBeOn(proxies, network)
	}
	return open
}

// parseSockets returns the addresses in order, each once.
func parseSockets(sockets *skep.TaskSockets) []netip.AddrPort {
	var listening []netip.AddrPort
	for _, text := range sockets.GetListening() {
		if address, err := netip.ParseAddrPort(text); err == nil && address.Addr().Zone() == "" {
			listening = append(listening, address)
		}
	}
	slices.SortFunc(listening, netip.AddrPort.Compare)
	return slices.Compact(listening)
}

// networkWith returns the overlay network on which t has an address, or nil.
func networkWith(t *api.Task, address netip.Addr) *api.Network {
	for _, attachment := range t.GetNetworks() {
		for _, text := range attachment.GetAddresses() {
			if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr() == address {
				return attachment.GetNetwork()
			}
		}
	}
	return nil
}

// mayBeOn is false only if every proxy is known not to be on the network.
func mayBeOn(proxies []Proxy, network *api.Network) bool {
	isThere := func(a *api.NetworkAttachment) bool { return a.GetNetwork().GetId() == network.GetId() }
	return len(proxies) == 0 || slices.ContainsFunc(proxies, func(p Proxy) bool {
		if p.Task != nil {
			return slices.ContainsFunc(p.Task.GetNetworks(), isThere)
		}
		// After a reboot, a site can start before its proxy.
		return slices.ContainsFunc(p.GetSpec().GetTask().GetNetworks(), func(a *api.NetworkAttachmentConfig) bool {
			return a.GetTarget() == network.GetId() || a.GetTarget() == network.GetSpec().GetAnnotations().GetName()
		})
	})
}
