package encryptionnode

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/network/encryption"
)

const (
	testDevice = "skep0"
	// dataPort is not Docker's default, so that a rule must take it from the plan.
	dataPort   = 4791
	gossipPort = 7946
)

// packet travels between this machine and remote, over the interface via.
type packet struct {
	via, remote, protocol string
	sport, dport          int
	isIPsec               bool
}

// ruleset is a parsed nft script. It knows the terms of the filter chains, and fails the test at any other.
type ruleset struct {
	t      *testing.T
	sets   map[string][]string
	chains map[string][]string
}

func parseRuleset(t *testing.T, script string) ruleset {
	r := ruleset{t: t, sets: map[string][]string{}, chains: map[string][]string{}}
	for _, set := range regexp.MustCompile(`set (\w+) \{ type \w+;(?: elements = \{ (.*) \};)? \}`).FindAllStringSubmatch(script, -1) {
		r.sets[set[1]] = strings.Split(set[2], ", ")
	}
	for _, chain := range regexp.MustCompile(`(?s)chain (\w+) \{\n(.*?)\n\t\}`).FindAllStringSubmatch(script, -1) {
		for line := range strings.Lines(chain[2]) {
			r.chains[chain[1]] = append(r.chains[chain[1]], strings.TrimSpace(line))
		}
	}
	return r
}

// drops reports whether a filter chain on one of the hooks drops p.
func (r ruleset) drops(p packet, hooks ...string) bool {
	for _, rules := range r.chains {
		for _, hook := range hooks {
			if strings.HasPrefix(rules[0], "type filter hook "+hook+" ") && r.verdict(rules[1:], p, hook == "input") == "drop" {
				return true
			}
		}
	}
	return false
}

func (r ruleset) dropsIncoming(p packet) bool { return r.drops(p, "input") }
func (r ruleset) dropsOutgoing(p packet) bool { return r.drops(p, "output", "postrouting") }

// verdict returns "accept", "drop", or "" if no rule decides.
func (r ruleset) verdict(rules []string, p packet, isIncoming bool) string {
	form := regexp.MustCompile(`^(.*?) ?(accept|drop|jump (\w+))$`)
	for _, rule := range rules {
		if strings.Contains(rule, "mark set") { // it has no verdict
			continue
		}
		parts := form.FindStringSubmatch(rule)
		if parts == nil {
			r.t.Fatalf("unknown rule %q", rule)
		}
		condition, verdict, jump := parts[1], parts[2], parts[3]
		if condition != "" && !r.matches(condition, p, isIncoming) {
			continue
		}
		if jump != "" {
			verdict = r.verdict(r.chains[jump], p, isIncoming)
		}
		if verdict != "" {
			return verdict
		}
	}
	return ""
}

func (r ruleset) matches(condition string, p packet, isIncoming bool) bool {
	words := strings.Fields(condition)
	switch words[0] {
	case "iifname", "oifname":
		return isIncoming == (words[0] == "iifname") && strings.Contains(condition, strconv.Quote(p.via))
	case "meta", "rt":
		return p.isIPsec && isIncoming == (words[0] == "meta") && words[1] == "ipsec"
	case "ip", "ip6":
		isRemote := isIncoming == (words[1] == "saddr")
		isOfFamily := netip.MustParseAddr(p.remote).Is4() == (words[0] == "ip")
		return isRemote && isOfFamily && slices.Contains(r.sets[strings.TrimPrefix(words[2], "@")], p.remote)
	case "tcp", "udp":
		ports := map[string]int{"sport": p.sport, "dport": p.dport}
		return p.protocol == words[0] && strconv.Itoa(ports[words[1]]) == words[2]
	}
	r.t.Fatalf("unknown condition %q", condition)
	return false
}

func peerAt(addr string, stage skep.WireGuardPeer_Stage) *skep.WireGuardPeer {
	return &skep.WireGuardPeer{Addr: addr, DataPathAddr: addr, Stage: stage}
}

func planOf(peers ...*skep.WireGuardPeer) *skep.WireGuardPlan {
	return &skep.WireGuardPlan{Peers: peers, DataPathPort: dataPort, Mtu: 1420}
}

func overlayPacket(via, remote string) packet {
	return packet{via: via, remote: remote, protocol: "udp", dport: dataPort}
}

func TestCleartextOfSealedPeersIsDroppedBothWays(t *testing.T) {
	t.Parallel()
	const sealed = "10.0.0.2"
	plan := planOf(
		&skep.WireGuardPeer{Addr: "192.0.2.2", DataPathAddr: sealed, Stage: encryption.Sealed},
		peerAt("2001:db8::3", encryption.Sealed), peerAt("10.0.0.4", encryption.Routed), peerAt("10.0.0.5", encryption.Probing),
	)
	script := scriptOf(testDevice, plan, []*skep.WireGuardPeer{peerAt("10.0.0.6", encryption.Sealed)})
	for name, c := range map[string]struct {
		packet    packet
		isDropped bool
	}{
		"overlay":                  {overlayPacket("eth0", sealed), true},
		"the peer's other address": {overlayPacket("eth0", "192.0.2.2"), true},
		"IPv6":                     {overlayPacket("eth0", "2001:db8::3"), true},
		"a node just removed":      {overlayPacket("eth0", "10.0.0.6"), true},
		"gossip over UDP":          {packet{via: "eth0", remote: sealed, protocol: "udp", dport: gossipPort}, true},
		"a gossip request":         {packet{via: "eth0", remote: sealed, protocol: "tcp", dport: gossipPort}, true},
		"a gossip answer":          {packet{via: "eth0", remote: sealed, protocol: "tcp", sport: gossipPort}, true},
		"in the tunnel":            {overlayPacket(testDevice, sealed), false},
		"an encrypted network":     {packet{via: "eth0", remote: sealed, protocol: "udp", dport: dataPort, isIPsec: true}, false},
		"WireGuard itself":         {packet{via: "eth0", remote: sealed, protocol: "udp", dport: encryption.Port}, false},
		"ssh":                      {packet{via: "eth0", remote: sealed, protocol: "tcp", dport: 22}, false},
		"the managers' port":       {packet{via: "eth0", remote: sealed, protocol: "tcp", dport: 2377}, false},
		"a routed peer":            {overlayPacket("eth0", "10.0.0.4"), false},
		"a probed peer":            {overlayPacket("eth0", "10.0.0.5"), false},
		"no peer":                  {overlayPacket("eth0", "10.0.0.9"), false},
	} {
		t.Run(name, func(t *testing.T) {
			rules := parseRuleset(t, script)
			in, out := rules.dropsIncoming(c.packet), rules.dropsOutgoing(c.packet)
			if in != c.isDropped || out != c.isDropped {
				t.Errorf("dropped incoming %v and outgoing %v, want %v:\n%s", in, out, c.isDropped, script)
			}
		})
	}
}

func TestOverlayTrafficLeavesInTheClearOnlyForPlainMachines(t *testing.T) {
	t.Parallel()
	const unknown = "10.0.0.9"
	plan := planOf()
	plan.RestrictsCleartext, plan.Plain = true, []string{"10.0.0.7", "2001:db8::7"}
	rules := parseRuleset(t, scriptOf(testDevice, plan, nil))
	for name, c := range map[string]struct {
		packet    packet
		isDropped bool
	}{
		"an unknown machine":      {overlayPacket("eth0", unknown), true},
		"an unknown IPv6 machine": {overlayPacket("eth0", "2001:db8::9"), true},
		"a plain machine":         {overlayPacket("eth0", "10.0.0.7"), false},
		"a plain IPv6 machine":    {overlayPacket("eth0", "2001:db8::7"), false},
		"in the tunnel":           {overlayPacket(testDevice, unknown), false},
		"this machine":            {overlayPacket("lo", "10.0.0.1"), false},
		"an encrypted network":    {packet{via: "eth0", remote: unknown, protocol: "udp", dport: dataPort, isIPsec: true}, false},
		"DNS":                     {packet{via: "eth0", remote: unknown, protocol: "udp", dport: 53}, false},
	} {
		if got := rules.dropsOutgoing(c.packet); got != c.isDropped {
			t.Errorf("%s: dropped %v, want %v", name, got, c.isDropped)
		}
	}
	if rules.drops(overlayPacket("eth0", unknown), "postrouting") {
		t.Error("the machine drops overlay traffic that it only forwards")
	}
}

func TestVisitorsSendSegmentsThatFitTheTunnel(t *testing.T) {
	t.Parallel()
	const clamp = "maxseg size set 1330\n" // an MTU of 1420, less VXLAN, IPv4 and TCP
	for stage, want := range map[skep.WireGuardPeer_Stage]bool{encryption.Probing: false, encryption.Routed: true, encryption.Sealed: true} {
		script := scriptOf(testDevice, planOf(peerAt("10.0.0.2", stage)), nil)
		if got := strings.Contains(script, clamp); got != want {
			t.Errorf("%v: limits segments %v, want %v:\n%s", stage, got, want, script)
		}
	}
}

// nft rejects a whole script for one bad element, and a script that differs is loaded again.
func TestScriptIgnoresInvalidAddressesDuplicatesAndOrder(t *testing.T) {
	t.Parallel()
	a, b := peerAt("10.0.0.2", encryption.Sealed), peerAt("10.0.0.3", encryption.Sealed)
	want := scriptOf(testDevice, planOf(a, b), nil)
	for name, plan := range map[string]*skep.WireGuardPlan{
		"another order": planOf(b, a),
		"a duplicate":   planOf(a, b, a),
		"a host name":   planOf(a, b, peerAt("node4", encryption.Sealed)),
		"a zone":        planOf(a, b, peerAt("fe80::4%eth0", encryption.Sealed)),
	} {
		if got := scriptOf(testDevice, plan, nil); got != want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, want)
		}
	}
}
