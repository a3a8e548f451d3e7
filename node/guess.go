package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"

	"skep/internal/network/firewall/firewallnode"
	shared "skep/internal/state"
)

// hostAddr is an address of one of this machine's interfaces.
type hostAddr struct {
	iface string
	ip    netip.Addr
	mtu   int
}

// warnOfGuess warns if the operator may have meant another address than ip, the result of defaultSource.
func (n *node) warnOfGuess(ctx context.Context, ip netip.Addr) {
	candidates := slog.String("candidates", strings.Join(describeCandidates(hostAddrs(), ip), ", "))
	switch {
	case ip.IsLoopback():
		n.cfg.Log.WarnContext(ctx, "no default route: advertising a loopback address that other machines cannot reach; "+
			"set --advertise-addr", slog.Any("addr", ip), candidates)
	case candidates.Value.String() != "":
		n.cfg.Log.WarnContext(ctx, "this machine has several networks, and swarmd advertises the address of the default "+
			"route; overlay traffic is unencrypted by default, so choose a private one with --advertise-addr",
			slog.Any("addr", ip), candidates)
	}
}

// defaultSource returns the source address of the IPv4 or else the IPv6 default route, or loopback.
func defaultSource() netip.Addr {
	// These addresses are reserved for documentation. Connecting a UDP socket sends nothing.
	for _, probe := range []string{"192.0.2.1:9", "[2001:db8::1]:9"} {
		conn, err := net.Dial("udp", probe)
		if err != nil {
			continue
		}
		source := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
		_ = conn.Close()
		if source.IsGlobalUnicast() {
			return source
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// hostAddrs lists the addresses of the interfaces that are up, as far as it can read them.
func hostAddrs() []hostAddr {
	var all []hostAddr
	ifaces, _ := net.Interfaces()
	for _, iface := range ifaces {
		if iface.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, _ := iface.Addrs()
		for _, addr := range addrs {
			if prefix, err := netip.ParsePrefix(addr.String()); err == nil {
				all = append(all, hostAddr{iface: iface.Name, ip: prefix.Addr(), mtu: iface.MTU})
			}
		}
	}
	return all
}

// overlayMTU returns the MTU of the interface that has the address ip, or 0 if the engines' default fits it.
func overlayMTU(all []hostAddr, ip string) uint32 {
	const engineMTU = 1500
	for _, a := range all {
		if a.ip.String() == ip && a.mtu < engineMTU {
			return uint32(max(a.mtu, shared.MinMTU))
		}
	}
	return 0
}

// describeCandidates lists the addresses that other machines might reach, as "10.0.0.2 (eth1)". It
// returns nil if they are all on the interface of chosen.
func describeCandidates(all []hostAddr, chosen netip.Addr) []string {
	usable := slices.DeleteFunc(slices.Clone(all), func(a hostAddr) bool {
		return firewallnode.IsDockerBridge(a.iface) || !a.ip.IsGlobalUnicast()
	})
	chosenIface := ""
	if i := slices.IndexFunc(usable, func(a hostAddr) bool { return a.ip == chosen }); i >= 0 {
		chosenIface = usable[i].iface
	}
	if !slices.ContainsFunc(usable, func(a hostAddr) bool { return a.iface != chosenIface }) {
		return nil
	}
	var texts []string
	for _, a := range usable {
		texts = append(texts, fmt.Sprintf("%s (%s)", a.ip, a.iface))
	}
	return texts
}
