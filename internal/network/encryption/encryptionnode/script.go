package encryptionnode

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/gossipwire"
	"skep/internal/network/nftables"
)

// table is not the firewall's, because either can be turned off alone.
const table nftables.Table = "swarmd_tunnel"

// segmentOverhead is what VXLAN, IPv4 and TCP add to a segment of a container.
const segmentOverhead = 50 + 40

// keepTable deletes a table that it cannot replace, because its old rules may drop a peer that has left the tunnel.
// The routes still keep the traffic in it.
func (t *Tunnel) keepTable(ctx context.Context) error {
	script := scriptOf(t.device, t.saved.GetPlan(), t.removed)
	if script == t.script && table.HasRules() {
		return nil
	}
	if err := table.Load(ctx, script); err != nil {
		t.script = ""
		return errors.Join(err, table.Delete())
	}
	t.script = script
	return nil
}

// addressesOf returns the valid addresses of a peer, the data path address first.
func addressesOf(p *skep.WireGuardPeer) []netip.Addr {
	return validAddresses(p.GetDataPathAddr(), p.GetAddr())
}

func validAddresses(texts ...string) []netip.Addr {
	var addresses []netip.Addr
	for _, text := range texts {
		if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
			addresses = append(addresses, addr)
		}
	}
	return slices.Compact(addresses)
}

// scriptOf returns the nft script that replaces the table in one transaction.
//
// Networks with the option "encrypted" bypass the tunnel as ESP, hence the exemptions for IPsec. A gossip connection
// that arrives through the tunnel is answered through it even before the peer is routed, or a stateful firewall on the
// way would drop the answer to a probe.
func scriptOf(device string, plan *skep.WireGuardPlan, removed []*skep.WireGuardPeer) string {
	var sealed []netip.Addr
	for _, p := range append(sealedOf(plan.GetPeers()), removed...) {
		sealed = append(sealed, addressesOf(p)...)
	}
	return fmt.Sprintf(`table inet %[1]s
delete table inet %[1]s
table inet %[1]s {
%[2]s
	chain input {
		type filter hook input priority -10; policy accept;
		iifname "%[3]s" tcp dport %[4]d ct mark set %[5]d
		iifname { "lo", "%[3]s" } accept
		meta ipsec exists accept
		ip saddr @sealed4 jump cleartext
		ip6 saddr @sealed6 jump cleartext
	}
	chain answers {
		type route hook output priority -150; policy accept;
		tcp sport %[4]d ct mark %[5]d meta mark set %[5]d
	}
	chain postrouting {
		type filter hook postrouting priority 200; policy accept;
		oifname { "lo", "%[3]s" } accept
		rt ipsec exists accept
		ip daddr @sealed4 jump cleartext
		ip6 daddr @sealed6 jump cleartext
	}
	chain cleartext {
		udp dport %[6]d drop
		udp dport %[4]d drop
		tcp dport %[4]d drop
		tcp sport %[4]d drop
	}
%[7]s%[8]s}
`, table, addressSets("sealed", sealed), device, gossipwire.Port, encryption.ProbeMark, plan.GetDataPathPort(),
		plainChains(device, plan), clampChain(plan))
}

// plainChains drops the overlay traffic to machines that the plan does not know, such as one that has joined while this
// one was down. The engine learns of those through gossip. Traffic that the machine only forwards is not affected.
func plainChains(device string, plan *skep.WireGuardPlan) string {
	if !plan.GetRestrictsCleartext() {
		return ""
	}
	return fmt.Sprintf(`%s
	chain output {
		type filter hook output priority 200; policy accept;
		udp dport %d jump overlay
	}
	chain overlay {
		oifname { "lo", "%s" } accept
		rt ipsec exists accept
		ip daddr @plain4 accept
		ip6 daddr @plain6 accept
		drop
	}
`, addressSets("plain", validAddresses(plan.GetPlain()...)), plan.GetDataPathPort(), device)
}

// addressSets declares a set for each family, whose name ends in 4 or 6.
func addressSets(prefix string, addresses []netip.Addr) string {
	var v4, v6 []string
	for _, addr := range addresses {
		if addr.Is4() {
			v4 = append(v4, addr.String())
		} else {
			v6 = append(v6, addr.String())
		}
	}
	set := func(name, kind string, elements []string) string {
		if len(elements) == 0 {
			return fmt.Sprintf("\tset %s { type %s; }", name, kind)
		}
		slices.Sort(elements)
		return fmt.Sprintf("\tset %s { type %s; elements = { %s }; }", name, kind, strings.Join(slices.Compact(elements), ", "))
	}
	return set(prefix+"4", "ipv4_addr", v4) + "\n" + set(prefix+"6", "ipv6_addr", v6)
}

// clampChain makes the visitors of published ports send segments that fit the tunnel. An ingress network with a larger
// MTU tells them that by ICMP, which some drop.
func clampChain(plan *skep.WireGuardPlan) string {
	if !hasRoutedPeer(plan) {
		return ""
	}
	return fmt.Sprintf(`	chain forward {
		type filter hook forward priority -150; policy accept;
		tcp flags & syn == syn ct status dnat iifname "docker_gwbridge" tcp option maxseg size > %[1]d tcp option maxseg size set %[1]d
	}
`, plan.GetMtu()-segmentOverhead)
}
