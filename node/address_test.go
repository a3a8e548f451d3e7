package node

import (
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestJoinAddr(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"m1": "m1:4242", "\ufeff 192.0.2.1:7\r\n": "192.0.2.1:7", "::1": "[::1]:4242", "[::1]": "[::1]:4242", ":7": ":7",
		" \r\n": "", "tcp://m1": "", "tcp://m1:7": "", "m1:0": "", "m1:70000": "", "m1,m2": "",
	} {
		c := Config{JoinAddr: given}
		if err := c.normalizeAddrs(); c.JoinAddr != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", given, c.JoinAddr, err, want)
		}
	}
}

func TestAdvertiseInterface(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{"": "", "lo": "127.0.0.1", " lo:7\r": "127.0.0.1:7", "m1.example:7": "m1.example:7"} {
		c := Config{Advertise: given}
		if err := c.normalizeAddrs(); c.Advertise != want || err != nil {
			t.Errorf("%q: got %q, %v; want %q", given, c.Advertise, err, want)
		}
	}
	for ips, want := range map[string]string{
		"2001:db8::1 192.0.2.1": "192.0.2.1", "fe80::1 2001:db8::1": "2001:db8::1", "192.0.2.1 192.0.2.2": "", "fe80::1": "",
	} {
		var addrs []net.Addr
		for ip := range strings.FieldsSeq(ips) {
			addrs = append(addrs, &net.IPNet{IP: net.ParseIP(ip)})
		}
		if got, err := onlyAddress(addrs); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", ips, got, err, want)
		}
	}
}

func TestCandidatesForGuessedAddress(t *testing.T) {
	t.Parallel()
	const ignored = " lo=127.0.0.1 eth0=fe80::1 docker0=172.17.0.1 docker_gwbridge=172.18.0.1 br-0123456789ab=172.19.0.1"
	for _, c := range []struct{ addrs, chosen, want string }{
		{"eth0=203.0.113.5 eth0=2001:db8::5", "203.0.113.5", ""},
		{"eth0=203.0.113.5 br-lan=10.0.0.2", "203.0.113.5", "203.0.113.5 (eth0), 10.0.0.2 (br-lan)"},
		{"eth1=10.0.0.2", "127.0.0.1", "10.0.0.2 (eth1)"},
	} {
		var all []hostAddr
		for field := range strings.FieldsSeq(c.addrs + ignored) {
			iface, ip, _ := strings.Cut(field, "=")
			all = append(all, hostAddr{iface: iface, ip: netip.MustParseAddr(ip)})
		}
		if got := strings.Join(describeCandidates(all, netip.MustParseAddr(c.chosen)), ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.addrs, got, c.want)
		}
	}
}
