package ipv6relay

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// treatment is what becomes of the IPv6 visitors of a port.
type treatment int

const (
	leftToEngine treatment = iota
	refused
	relayed
)

// treatmentOf decides whether the IPv6 visitors of a port are relayed, refused or left to the engine.
func treatmentOf(t *task, p port, canRelay bool) treatment {
	canRelay = canRelay && p.mayBeRelayed() && t.problem == nil
	switch listens := t.listeners[p.target]; {
	case canRelay && listens == anyIPv6:
		return relayed
	case canRelay && listens == noListener: // otherwise its first visitors would pass as the gateway
		return refused
	case p.isDefault:
		return refused
	}
	return leftToEngine
}

// target is where the visitors of a relayed port go.
type target struct {
	containerID string
	pid         int
	port        uint16
}

// rules is the treatment of all ports.
type rules struct {
	relayed map[netip.AddrPort]target
	// refused includes the relayed ports, for the time when the relay is dead.
	refused []entrance
}

// rulesOf returns the treatment of all ports of the tasks. If a running container and its created replacement have the
// same port, the running container decides.
func rulesOf(tasks map[string]*task, canRelay bool) rules {
	r := rules{relayed: map[netip.AddrPort]target{}}
	treatments := map[entrance]treatment{}
	for _, runs := range []bool{false, true} {
		for id, t := range tasks {
			if t.runs != runs {
				continue
			}
			for _, p := range t.ports {
				treatments[p.entrance] = treatmentOf(t, p, canRelay)
				if treatments[p.entrance] == relayed {
					r.relayed[p.address] = target{containerID: id, pid: t.pid, port: p.target}
				}
			}
		}
	}
	for e, how := range treatments {
		if how != leftToEngine {
			r.refused = append(r.refused, e)
		}
	}
	return r
}

// script returns the nft script that replaces the table in one transaction, or "" if no table is needed. The relay
// listens on relayPort. If it does not, a tproxy rule has no effect, and the next rule applies.
func (r rules) script(relayPort uint16, bridges []string) string {
	if len(r.refused) == 0 {
		return ""
	}
	lines := []string{"iif lo accept", "fib daddr type != local accept"}
	for _, bridge := range bridges {
		lines = append(lines, fmt.Sprintf("iifname %q accept", bridge))
	}
	var relayedPorts []entrance
	for address := range r.relayed {
		relayedPorts = append(relayedPorts, entrance{protocol: tcp, address: address})
	}
	lines = append(lines, rulesFor(relayedPorts, func(string) string { return fmt.Sprintf("tproxy to [::1]:%d accept", relayPort) })...)
	lines = append(lines, rulesFor(r.refused, refusal)...)
	return deleteScript + fmt.Sprintf(`table ip6 %s {
	chain prerouting {
		type filter hook prerouting priority %d; policy accept;
		%s
	}
}
`, tableName, afterNAT, strings.Join(lines, "\n\t\t"))
}

// afterNAT is the priority of the chain. Destination NAT has -100.
const afterNAT = -90

// refusal returns the nft statement that rejects a visitor. Established TCP connections are not affected.
func refusal(protocol string) string {
	if protocol == tcp {
		return "tcp flags & (syn | ack) == syn reject with tcp reset"
	}
	return "reject"
}

// rulesFor returns sorted nft rules, one for each group of entrances with the same protocol and address.
func rulesFor(entrances []entrance, action func(protocol string) string) (lines []string) {
	type group struct {
		protocol string
		address  netip.Addr
	}
	numbers := map[group][]string{}
	for _, e := range entrances {
		g := group{e.protocol, e.address.Addr()}
		numbers[g] = append(numbers[g], fmt.Sprint(e.address.Port()))
	}
	for g, ports := range numbers {
		slices.Sort(ports)
		line := fmt.Sprintf("%s dport { %s } %s", g.protocol, strings.Join(ports, ", "), action(g.protocol))
		if !g.address.IsUnspecified() {
			line = fmt.Sprintf("ip6 daddr %s %s", g.address, line)
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}
