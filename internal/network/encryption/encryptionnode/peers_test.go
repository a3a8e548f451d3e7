package encryptionnode

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"skep/api/skep"
)

func TestPeerChanges(t *testing.T) {
	t.Parallel()
	planned := func(key byte, dataPathAddr, addr string) []*skep.WireGuardPeer {
		return []*skep.WireGuardPeer{{PublicKey: wgtypes.Key{key}.String(), DataPathAddr: dataPathAddr, Addr: addr}}
	}
	// The device has learned that this peer is behind a router.
	existing := []wgtypes.Peer{{
		PublicKey:  wgtypes.Key{1},
		Endpoint:   net.UDPAddrFromAddrPort(netip.MustParseAddrPort("198.51.100.1:61000")),
		AllowedIPs: []net.IPNet{*hostPrefix(netip.MustParseAddr("192.0.2.2")), *hostPrefix(netip.MustParseAddr("10.0.0.2"))},
	}}
	for name, c := range map[string]struct {
		current []wgtypes.Peer
		planned []*skep.WireGuardPeer
		want    []string
	}{
		"a new peer is dialed at its data path address": {
			nil, planned(1, "192.0.2.2", "10.0.0.2"), []string{"1 at 192.0.2.2:4242 for [10.0.0.2/32 192.0.2.2/32]"},
		},
		"IPv6": {
			nil, planned(1, "2001:db8::2", "2001:db8::2"), []string{"1 at [2001:db8::2]:4242 for [2001:db8::2/128]"},
		},
		"an unchanged peer keeps its learned endpoint": {existing, planned(1, "10.0.0.2", "192.0.2.2"), nil},
		"a peer has a new address": {
			existing, planned(1, "10.0.0.3", "10.0.0.3"), []string{"1 at 10.0.0.3:4242 for [10.0.0.3/32]"},
		},
		"a peer has a new key": {
			existing, planned(2, "10.0.0.2", "10.0.0.2"), []string{"2 at 10.0.0.2:4242 for [10.0.0.2/32]", "remove 1"},
		},
		"a peer has left":  {existing, nil, []string{"remove 1"}},
		"no valid address": {nil, planned(1, "node2", ""), nil},
		"no valid key":     {nil, []*skep.WireGuardPeer{{PublicKey: "short", DataPathAddr: "10.0.0.2"}}, nil},
	} {
		var got []string
		for _, change := range peerChanges(c.current, c.planned) {
			if change.Remove {
				got = append(got, fmt.Sprint("remove ", change.PublicKey[0]))
				continue
			}
			got = append(got, fmt.Sprintf("%d at %s for %s", change.PublicKey[0], change.Endpoint, sortedTexts(change.AllowedIPs)))
			if !change.ReplaceAllowedIPs {
				t.Errorf("%s: the peer may still send from its earlier addresses", name)
			}
			if interval := change.PersistentKeepaliveInterval; interval == nil || *interval == 0 {
				t.Errorf("%s: without keepalives, a router closes the way to the peer", name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
