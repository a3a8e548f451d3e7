package firewallnode

import (
	"fmt"
	"net/netip"
	"strings"

	"skep/api/skep"
	"skep/internal/network/gossipwire"
)

// tableName is not "skep", which the manual has told users to take for rules of their own.
const tableName = "swarmd"

// scriptOf returns the nft script that replaces the table in one transaction. IPv6 clients of the TCP ports in
// refused are turned away.
func scriptOf(rules *skep.FirewallRules, refused []uint16) (string, error) {
	var v4, v6 []string
	for _, text := range rules.GetAdmitted() {
		addr, err := netip.ParseAddr(text)
		switch {
		case err != nil || addr.Zone() != "":
			return "", fmt.Errorf("the leader sent the invalid address %.60q", text)
		case addr.Is4():
			v4 = append(v4, addr.String())
		default:
			v6 = append(v6, addr.String())
		}
	}
	var sets, chain strings.Builder
	addSet := func(name, declaration string, elements []string, rule string) {
		if len(elements) > 0 {
			fmt.Fprintf(&sets, "\tset %s { %s; elements = { %s }; }\n", name, declaration, strings.Join(elements, ", "))
			fmt.Fprintf(&chain, "\t\t%s\n", rule)
		}
	}
	const ports = "type inet_service"
	addSet("ipv4_only", ports, numbers(refused...),
		"meta nfproto ipv6 tcp flags & (syn | ack) == syn tcp dport @ipv4_only reject with tcp reset")
	if len(rules.GetAdmitted()) > 0 {
		chain.WriteString("\t\tiif lo accept\n")
		addSet("nodes4", "type ipv4_addr", v4, "ip saddr @nodes4 accept")
		addSet("nodes6", "type ipv6_addr", v6, "ip6 saddr @nodes6 accept")
		addSet("tcp_ports", ports, numbers(gossipwire.Port), "tcp dport @tcp_ports drop")
		addSet("udp_ports", ports, numbers(uint16(rules.GetDataPathPort()), gossipwire.Port), "udp dport @udp_ports drop")
	}
	return fmt.Sprintf(`# Written by swarmd. To turn it off, run 'swarmctl cluster update --firewall=false'.
table inet %[1]s
delete table inet %[1]s
table inet %[1]s {
%[2]s	chain input {
		type filter hook input priority -1; policy accept;
%[3]s	}
}
`, tableName, &sets, &chain), nil
}

func numbers(ports ...uint16) []string {
	var texts []string
	for _, port := range ports {
		texts = append(texts, fmt.Sprint(port))
	}
	return texts
}
