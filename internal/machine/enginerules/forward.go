package enginerules

import (
	"slices"
	"strings"
)

// gatewayBridge carries what goes to the published ports of tasks.
const gatewayBridge = "docker_gwbridge"

// blocksPublishedPorts reports whether iptables' filter table, as iptables-save prints it, drops every new connection
// to a task. An engine with the nftables backend accepts such packets only in its own table, so the policy that the
// iptables backend or ufw has set applies to them. A rule that might accept one counts as the operator's answer to that.
func blocksPublishedPorts(filter string) bool {
	if !strings.Contains(filter, ":FORWARD DROP ") {
		return false
	}
	targets := map[string][]string{} // of the rules that such a packet may match, by chain
	for line := range strings.Lines(filter) {
		if words := strings.Fields(line); len(words) > 2 && words[0] == "-A" {
			targets[words[1]] = append(targets[words[1]], targetForVisitor(words[2:]))
		}
	}
	reached := []string{"FORWARD"}
	for i := 0; i < len(reached); i++ {
		for _, target := range targets[reached[i]] {
			if !slices.Contains(reached, target) {
				reached = append(reached, target)
			}
		}
	}
	return !slices.Contains(reached, "ACCEPT") && !slices.Contains(reached, "NFQUEUE")
}

// targetForVisitor returns the target of a rule, or "" if a visitor's first packet to a task cannot match it.
func targetForVisitor(words []string) (target string) {
	for i := range len(words) - 1 {
		option, value := words[i], words[i+1]
		if negated := i > 0 && words[i-1] == "!"; !negated && excludesVisitor(option, value) {
			return ""
		}
		if option == "-j" || option == "-g" {
			target = value
		}
	}
	return target
}

func excludesVisitor(option, value string) bool {
	switch option {
	case "--ctstate", "--state":
		return !strings.Contains(value, "NEW") && !strings.Contains(value, "DNAT")
	case "-p":
		return value == "icmp"
	case "-i":
		return value == gatewayBridge || value == "docker0"
	case "-o":
		prefix, isPattern := strings.CutSuffix(value, "+")
		matches := value == gatewayBridge || isPattern && strings.HasPrefix(gatewayBridge, prefix)
		return !matches
	}
	return false
}
