package encryptionnode

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/network/encryption"
)

const (
	deviceLink = 7
	usualWay   = "the usual way"
	rejected   = "rejected"
)

// wayOf looks up an outgoing packet as the kernel does: in the table of each rule that selects it, until one has a route.
func wayOf(link int, saved *skep.SavedWireGuard, p packet, mark uint32) string {
	remote := netip.MustParseAddr(p.remote)
	protocols := map[string]int{"tcp": unix.IPPROTO_TCP, "udp": unix.IPPROTO_UDP}
	allows := func(ports *netlink.RulePortRange, port int) bool {
		return ports == nil || int(ports.Start) <= port && port <= int(ports.End)
	}
	for _, rule := range rulesOf(saved.GetPlan()) {
		isOfFamily := (rule.Family == netlink.FAMILY_V4) == remote.Is4()
		hasProtocol := rule.IPProto == 0 || rule.IPProto == protocols[p.protocol]
		hasPorts := allows(rule.Sport, p.sport) && allows(rule.Dport, p.dport)
		hasMark := rule.Mark == 0 || rule.Mark == mark
		if !isOfFamily || !hasProtocol || !hasPorts || !hasMark {
			continue
		}
		routes := slices.DeleteFunc(routesOf(link, saved), func(r netlink.Route) bool {
			return r.Table != rule.Table || !r.Dst.Contains(remote.AsSlice())
		})
		if len(routes) == 0 {
			continue
		}
		best := slices.MinFunc(routes, func(a, b netlink.Route) int { return a.Priority - b.Priority })
		if best.Type == unix.RTN_UNREACHABLE {
			return rejected
		}
		if best.LinkIndex != deviceLink {
			return "another device"
		}
		return "the tunnel from " + best.Src.String()
	}
	return usualWay
}

func TestWhichPacketsTakeTheTunnel(t *testing.T) {
	t.Parallel()
	const (
		sealed, routed, probed = "10.0.0.2", "10.0.0.4", "10.0.0.5"
		tunnel                 = "the tunnel from 10.0.0.1"
	)
	saved := &skep.SavedWireGuard{Addr: "2001:db8::1", DataPathAddr: "10.0.0.1", Plan: planOf(
		&skep.WireGuardPeer{Addr: "2001:db8::2", DataPathAddr: sealed, Stage: encryption.Sealed},
		peerAt(routed, encryption.Routed), peerAt(probed, encryption.Probing),
	)}
	for name, c := range map[string]struct {
		packet packet
		mark   uint32
		want   string
	}{
		"overlay":          {packet: overlayPacket("", sealed), want: tunnel},
		"gossip over UDP":  {packet: packet{remote: sealed, protocol: "udp", dport: gossipPort}, want: tunnel},
		"a gossip request": {packet: packet{remote: sealed, protocol: "tcp", dport: gossipPort}, want: tunnel},
		"a gossip answer":  {packet: packet{remote: sealed, protocol: "tcp", sport: gossipPort}, want: tunnel},
		"IPv6":             {packet: overlayPacket("", "2001:db8::2"), want: "the tunnel from 2001:db8::1"},
		"a routed peer":    {packet: overlayPacket("", routed), want: tunnel},
		"a probe":          {packet: packet{remote: probed, protocol: "tcp", dport: gossipPort}, mark: encryption.ProbeMark, want: tunnel},
		"a probed peer":    {packet: overlayPacket("", probed), want: usualWay},
		"no peer":          {packet: overlayPacket("", "10.0.0.3"), want: usualWay},
		"WireGuard itself": {packet: packet{remote: sealed, protocol: "udp", dport: encryption.Port}, want: usualWay},
		"ssh":              {packet: packet{remote: sealed, protocol: "tcp", dport: 22}, want: usualWay},
	} {
		if got := wayOf(deviceLink, saved, c.packet, c.mark); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		// What belongs in the tunnel must not leave in the clear when the device is gone.
		want := rejected
		if c.want == usualWay {
			want = usualWay
		}
		if got := wayOf(0, saved, c.packet, c.mark); got != want {
			t.Errorf("%s, without the device: got %s, want %s", name, got, want)
		}
	}
}

// An engine accepts overlay traffic only from a node's data path address.
func TestTunnelSendsFromTheDataPathAddress(t *testing.T) {
	t.Parallel()
	saved := &skep.SavedWireGuard{Addr: "192.0.2.1", DataPathAddr: "10.0.0.1", Plan: planOf(peerAt("10.0.0.2", encryption.Sealed))}
	if got := wayOf(deviceLink, saved, overlayPacket("", "10.0.0.2"), 0); got != "the tunnel from 10.0.0.1" {
		t.Errorf("got %s", got)
	}
}
