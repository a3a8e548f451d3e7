package ipv6relay

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	toEngine = "left to the engine"
	refusing = "refused"
)

// visit is the first packet of a visitor.
type visit struct {
	via, protocol, to string
	// isForwarded means that the destination is no address of this machine.
	isForwarded bool
}

// fateOf runs a visit through the rules of an nft script. A tproxy rule applies only while the relay is alive.
func fateOf(t *testing.T, script string, v visit, relayIsAlive bool) string {
	t.Helper()
	to := netip.MustParseAddrPort(v.to)
	portRule := regexp.MustCompile(`^(?:ip6 daddr (\S+) )?(tcp|udp) dport \{ (.*) \} (?:tproxy to (\S+) accept|.*reject.*)$`)
	_, body, _ := strings.Cut(script, "policy accept;")
	for line := range strings.Lines(strings.Trim(body, "\n\t}")) {
		rule := strings.TrimSpace(line)
		if strings.HasPrefix(rule, "iif") {
			if strings.Trim(strings.Fields(rule)[1], `"`) == v.via {
				return toEngine
			}
			continue
		}
		if rule == "fib daddr type != local accept" {
			if v.isForwarded {
				return toEngine
			}
			continue
		}
		parts := portRule.FindStringSubmatch(rule)
		if parts == nil {
			t.Fatalf("unknown rule %q", rule)
		}
		address, protocol, ports, relay := parts[1], parts[2], strings.Split(parts[3], ", "), parts[4]
		hasAddress := address == "" || address == to.Addr().String()
		if !hasAddress || protocol != v.protocol || !slices.Contains(ports, fmt.Sprint(to.Port())) {
			continue
		}
		if relay == "" {
			return refusing
		}
		if relayIsAlive {
			return "relayed at " + relay
		}
	}
	return toEngine
}

func portAt(protocol, address string, target uint16, isDefault bool) port {
	return port{entrance: entrance{protocol, netip.MustParseAddrPort(address)}, target: target, isDefault: isDefault}
}

func TestWhatBecomesOfAVisitor(t *testing.T) {
	t.Parallel()
	const relaying = "relayed at [::1]:9000"
	closed := portAt(tcp, "[::]:8443", 443, true)
	closed.isIPv4Only = true
	tasks := map[string]*task{
		"proxy": {runs: true, listeners: map[uint16]listener{80: anyIPv6, 443: anyIPv6}, ports: []port{
			portAt(tcp, "[::]:80", 80, true), portAt(tcp, "[::]:443", 443, true), portAt("udp", "[::]:443", 443, true),
			portAt(tcp, "[2001:db8::2]:8080", 80, false), closed,
		}},
		"legacy": {runs: true, listeners: map[uint16]listener{25: onlyIPv4}, ports: []port{
			portAt(tcp, "[::]:25", 25, true), portAt(tcp, "[::]:2525", 25, false),
		}},
	}
	script := rulesOf(tasks, true).script(9000, []string{"docker_gwbridge"})
	for name, c := range map[string]struct {
		visit           visit
		want, whileDead string
	}{
		"HTTP":                           {visit{"eth0", tcp, "[2001:db8::1]:80", false}, relaying, refusing},
		"HTTPS":                          {visit{"eth0", tcp, "[2001:db8::1]:443", false}, relaying, refusing},
		"QUIC":                           {visit{"eth0", "udp", "[2001:db8::1]:443", false}, refusing, refusing},
		"a port on one address":          {visit{"eth0", tcp, "[2001:db8::2]:8080", false}, relaying, refusing},
		"that port on another address":   {visit{"eth0", tcp, "[2001:db8::1]:8080", false}, toEngine, toEngine},
		"a port bound to 0.0.0.0":        {visit{"eth0", tcp, "[2001:db8::1]:8443", false}, refusing, refusing},
		"an IPv4 program":                {visit{"eth0", tcp, "[2001:db8::1]:25", false}, refusing, refusing},
		"an IPv4 program with host mode": {visit{"eth0", tcp, "[2001:db8::1]:2525", false}, toEngine, toEngine},
		"ssh":                            {visit{"eth0", tcp, "[2001:db8::1]:22", false}, toEngine, toEngine},
		"UDP on a TCP port":              {visit{"eth0", "udp", "[2001:db8::1]:80", false}, toEngine, toEngine},
		"the machine itself":             {visit{"lo", tcp, "[2001:db8::1]:80", false}, toEngine, toEngine},
		"a container":                    {visit{"docker_gwbridge", tcp, "[2001:db8::1]:80", false}, toEngine, toEngine},
		"forwarded traffic":              {visit{"eth0", tcp, "[2001:db8:1::9]:80", true}, toEngine, toEngine},
	} {
		if got := fateOf(t, script, c.visit, true); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
		if got := fateOf(t, script, c.visit, false); got != c.whileDead {
			t.Errorf("%s, while the relay is dead: %s, want %s", name, got, c.whileDead)
		}
	}

	withoutRelay := rulesOf(tasks, false).script(0, nil)
	for to, want := range map[string]string{"[2001:db8::1]:80": refusing, "[2001:db8::2]:8080": toEngine} {
		if got := fateOf(t, withoutRelay, visit{"eth0", tcp, to, false}, true); got != want {
			t.Errorf("%s, on a machine that cannot relay: %s, want %s", to, got, want)
		}
	}
}

func TestWhichContainerGetsAPort(t *testing.T) {
	t.Parallel()
	web := portAt(tcp, "[::]:8080", 80, true)
	serving := func(pid int, p port) *task {
		return &task{ports: []port{p}, runs: true, pid: pid, listeners: map[uint16]listener{p.target: anyIPv6}}
	}
	created := &task{ports: []port{web}}
	for name, c := range map[string]struct {
		tasks map[string]*task
		want  target
	}{
		"the old one while it runs": {map[string]*task{"old": serving(1, web), "new": created}, target{"old", 1, 80}},
		"none in between":           {map[string]*task{"new": created}, target{}},
		"none before it listens":    {map[string]*task{"new": {ports: []port{web}, runs: true, pid: 2}}, target{}},
		"the new one, at its port":  {map[string]*task{"new": serving(2, portAt(tcp, "[::]:8080", 3000, true))}, target{"new", 2, 3000}},
		"not one with the same target": {
			map[string]*task{"web": serving(1, web), "other": serving(2, portAt(tcp, "[::]:8081", 80, true))}, target{"web", 1, 80},
		},
	} {
		if got := rulesOf(c.tasks, true).relayed[web.address]; got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
