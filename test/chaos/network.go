package chaos

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// Check reports any missing privileges, tools or kernel features.
func Check() error {
	if os.Geteuid() != 0 {
		return errors.New("this needs root, for network namespaces: run it as root")
	}
	for _, tool := range []string{"ip", "tc", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("this needs %s: install iproute2 and nftables", tool)
		}
	}
	name := fmt.Sprintf("skep%d-try", os.Getpid())
	if err := ip("netns", "add", name); err != nil {
		return fmt.Errorf("network namespaces are not available: %w", err)
	}
	var err error
	for _, try := range []struct {
		what string
		args []string
	}{
		{"bridges", []string{"-n", name, "link", "add", "br0", "type", "bridge"}},
		{"veth devices", []string{"-n", name, "link", "add", "one", "type", "veth", "peer", "name", "other"}},
		{"the tbf qdisc", []string{"netns", "exec", name, "tc", "qdisc", "add", "dev", "one", "root", "tbf", "rate", "10mbit", "burst", "64kb", "latency", "200ms"}},
		{"nftables", []string{"netns", "exec", name, "nft", "add table inet skep"}},
	} {
		if failed := ip(try.args...); failed != nil {
			err = errors.Join(err, fmt.Errorf("this needs %s in the kernel: %w", try.what, failed))
		}
	}
	return errors.Join(err, ip("netns", "del", name))
}

// CutOff drops all of a node's traffic except on loopback.
func (n *Node) CutOff() error {
	return n.filter("table inet skep { chain in { type filter hook input priority 0; iifname eth0 drop; }; " +
		"chain out { type filter hook output priority 0; oifname eth0 drop; }; }")
}

// DropInbound drops a node's incoming packets.
func (n *Node) DropInbound() error {
	return n.filter("table inet skep { chain in { type filter hook input priority 0; iifname eth0 drop; }; }")
}

// DropOutbound drops a node's outgoing packets.
func (n *Node) DropOutbound() error {
	return n.filter("table inet skep { chain out { type filter hook output priority 0; oifname eth0 drop; }; }")
}

// ResetConnections resets a node's current and new connections until Heal.
func (n *Node) ResetConnections() error {
	return n.filter("table inet skep { chain in { type filter hook input priority 0; iifname eth0 meta l4proto tcp reject with tcp reset; }; " +
		"chain out { type filter hook output priority 0; oifname eth0 meta l4proto tcp reject with tcp reset; }; }")
}

// LimitBandwidth limits a node's inbound rate, given in tc(8) syntax such as "10mbit".
func (s *Swarm) LimitBandwidth(n *Node, rate string) error {
	return ip("netns", "exec", s.bridge, "tc", "qdisc", "add", "dev", n.veth, "root", "tbf", "rate", rate, "burst", "64kb", "latency", "200ms")
}

// Received returns the number of bytes that the node has received.
func (n *Node) Received() (int64, error) {
	out, err := exec.Command("ip", "netns", "exec", n.netns, "cat", "/sys/class/net/eth0/statistics/rx_bytes").Output()
	if err != nil {
		return 0, fmt.Errorf("bytes that %s received: %w", n.Name, err)
	}
	return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
}

// Move changes the last octet of the node's address.
func (n *Node) Move(last int) error {
	address := fmt.Sprintf("10.77.0.%d", last)
	n.Addr = address + ":" + port
	return errors.Join(
		ip("-n", n.netns, "addr", "flush", "dev", "eth0"),
		ip("-n", n.netns, "addr", "add", address+"/24", "dev", "eth0"),
	)
}

// Lose drops the given percentage of incoming packets.
func (n *Node) Lose(percent int) error {
	return n.filter(fmt.Sprintf("table inet skep { chain in { type filter hook input priority 0; "+
		"iifname eth0 numgen random mod 100 < %d drop; }; }", percent))
}

// Heal removes the node's packet filters.
func (n *Node) Heal() error {
	return ip("netns", "exec", n.netns, "nft", "delete table inet skep")
}

func (n *Node) filter(rules string) error {
	return ip("netns", "exec", n.netns, "nft", rules)
}

// ip runs ip(8) and includes its output in any error.
func ip(args ...string) error {
	out, err := exec.Command("ip", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}
