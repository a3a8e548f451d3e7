package netchecknode

import (
	"context"
	"os/exec"
	"regexp"
	"slices"
	"time"
)

// bridgeRule matches a rule with which Docker's bridge driver forwards a port of the host.
var bridgeRule = regexp.MustCompile(`(?m)^-A DOCKER .*-p (tcp|udp) .*--dport (\d+) .*-j DNAT`)

// nftablesRule matches such a rule of the nftables backend.
var nftablesRule = regexp.MustCompile(`\b(tcp|udp) dport (\d+) .*\bdnat `)

// withoutForwarded drops the ports that the kernel forwards, which need no listener. Since 29.8, Docker publishes
// the ports of the routing mesh like those of a container.
func withoutForwarded(ctx context.Context, ports []string) []string {
	if len(ports) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	rules, _ := exec.CommandContext(ctx, "iptables", "--wait", "--table", "nat", "--list-rules", "DOCKER").Output() // then none is known
	chain, _ := exec.CommandContext(ctx, "nft", "list", "chain", "ip", "docker-bridges", "nat-prerouting-and-output").Output()
	return withoutRule(ports, string(rules)+string(chain))
}

func withoutRule(ports []string, rules string) []string {
	forwarded := map[string]bool{}
	for _, match := range slices.Concat(bridgeRule.FindAllStringSubmatch(rules, -1), nftablesRule.FindAllStringSubmatch(rules, -1)) {
		forwarded[match[2]+"/"+match[1]] = true
	}
	return slices.DeleteFunc(ports, func(port string) bool { return forwarded[port] })
}
