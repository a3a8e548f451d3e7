package firewallnode

import (
	"net"
	"net/netip"
	"slices"
	"strings"

	"skep/internal/network/firewall"
	"skep/internal/network/netfault"
)

// widestRoute leaves out the default route, and the halves of it with which a VPN overrides it.
const widestRoute = 8

// IsDockerBridge reports whether Docker has named an interface.
func IsDockerBridge(iface string) bool {
	const networkIDLen = 12
	id, generated := strings.CutPrefix(iface, "br-")
	return iface == "docker0" || iface == "docker_gwbridge" || (generated && len(id) == networkIDLen)
}

// Routes returns the IPv4 networks that the machine has routes to, sorted, as far as it can read them. Docker's own
// bridges come and go with containers, and do not count.
func Routes() []string {
	interfaces, _ := net.Interfaces()
	var routes []string
	_ = eachRoute(func(destination netip.Prefix, link int) bool {
		ofDocker := slices.ContainsFunc(interfaces, func(i net.Interface) bool { return i.Index == link && IsDockerBridge(i.Name) })
		if !ofDocker && destination.Bits() >= widestRoute && destination.Addr().IsGlobalUnicast() {
			routes = append(routes, destination.String())
		}
		return len(routes) < firewall.MaxRoutes
	})
	slices.Sort(routes)
	return slices.Compact(routes)
}

// Uplinks returns the names of the interfaces that have an IPv4 default route, as far as it can read them.
func Uplinks() (names []string) {
	_ = eachRoute(func(destination netip.Prefix, link int) bool {
		if destination.Bits() != 0 {
			return true
		}
		if uplink, err := net.InterfaceByIndex(link); err == nil {
			names = append(names, uplink.Name)
		}
		return true
	})
	return names
}

// publicAddress returns the first of own that is public, or else such an address of an interface, or "". The engine
// listens on all of them.
func publicAddress(own []string) string {
	var others []netip.Addr
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
			others = append(others, prefix.Addr())
		}
	}
	slices.SortFunc(others, netip.Addr.Compare)
	candidates := slices.Clone(own)
	for _, addr := range others {
		candidates = append(candidates, addr.String())
	}
	if i := slices.IndexFunc(candidates, netfault.Public); i >= 0 {
		return candidates[i]
	}
	return ""
}

// HasAddress reports whether an interface of the machine has the IP address. It returns true if it cannot read them,
// so that no address counts as lost.
func HasAddress(ip string) bool {
	wanted := net.ParseIP(ip)
	if wanted == nil {
		return false
	}
	addrs, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(addrs, func(addr net.Addr) bool {
		subnet, ok := addr.(*net.IPNet)
		return ok && subnet.IP.Equal(wanted)
	})
}

// SourceTowards returns the address from which the machine sends to a host, or "" if it has no route.
func SourceTowards(host string) string {
	conn, err := net.Dial("udp", net.JoinHostPort(host, "9")) // this sends nothing
	if err != nil {
		return ""
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// sourcesTowards returns the addresses from which the machine sends to other machines. The routes choose them, and
// may prefer others than those that the engine advertises.
func sourcesTowards(peers []string) []string {
	var sources []string
	for _, peer := range peers {
		if source := SourceTowards(peer); source != peer {
			sources = append(sources, source)
		}
	}
	return sources
}

// canonical returns the valid addresses in the form of a report.
func canonical(addresses []string) []string {
	var valid []string
	for _, text := range addresses {
		if addr, ok := firewall.Address(text); ok && !slices.Contains(valid, addr) && len(valid) < firewall.MaxAddresses {
			valid = append(valid, addr)
		}
	}
	slices.Sort(valid)
	return valid
}
