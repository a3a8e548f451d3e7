package firewallnode

import (
	"cmp"
	"slices"
	"strings"
)

// gatewayBridge carries what goes to the published ports of tasks.
const gatewayBridge = "docker_gwbridge"

// blocksPublishedPorts reports whether iptables' filter table, as iptables-save prints it, drops every new connection
// to a task. An engine with the nftables backend accepts such packets only in its own table, so the policy that the
// iptables backend or ufw has set applies to them. A rule that might accept one counts as the operator's answer to that.
// uplinks names the interfaces on which visitors arrive, as far as they are known.
func blocksPublishedPorts(filter string, uplinks []string) bool {
	if !strings.Contains(filter, ":FORWARD DROP ") {
		return false
	}
	var rules []rule
	for line := range strings.Lines(filter) {
		if words := strings.Fields(line); len(words) > 2 && words[0] == "-A" {
			rules = append(rules, rule{chain: words[1], words: words[2:]})
		}
	}
	v := visitor{uplinks: uplinks}
	v.foreignMarks = v.marksOfOthers(rules)
	targets := map[string][]string{} // of the rules that such a packet may match, by chain
	for _, r := range rules {
		if v.mayMatch(r) {
			targets[r.chain] = append(targets[r.chain], cmp.Or(r.value("-j"), r.value("-g")))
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

// rule is a line of iptables-save.
type rule struct {
	chain string
	words []string
}

// value returns the word after an option, or "" if the option is missing or negated.
func (r rule) value(option string) string {
	i := slices.Index(r.words, option)
	if i < 0 || i+1 == len(r.words) || r.isNegated(i) {
		return ""
	}
	return r.words[i+1]
}

func (r rule) isNegated(i int) bool { return i > 0 && r.words[i-1] == "!" }

// visitor describes the first packet from outside to a task.
type visitor struct {
	uplinks []string
	// foreignMarks are those that only other packets get, such as the ones from Tailscale's interface.
	foreignMarks []string
}

func (v visitor) marksOfOthers(rules []rule) (marks []string) {
	for _, r := range rules {
		if mark := r.value("--set-xmark"); mark != "" && !v.mayMatch(r) {
			marks = append(marks, mark)
		}
	}
	return marks
}

func (v visitor) mayMatch(r rule) bool {
	if r.value("-o") == gatewayBridge {
		v.uplinks = nil // the operator has written this rule for tasks, perhaps to admit only a VPN
	}
	for i := range len(r.words) - 1 {
		if !r.isNegated(i) && v.isExcludedBy(r.words[i], r.words[i+1]) {
			return false
		}
	}
	return true
}

func (v visitor) isExcludedBy(option, value string) bool {
	switch option {
	case "--ctstate", "--state":
		return !strings.Contains(value, "NEW") && !strings.Contains(value, "DNAT")
	case "-p":
		return value == "icmp"
	case "--mark":
		return slices.Contains(v.foreignMarks, value)
	case "-i":
		if len(v.uplinks) == 0 {
			return value == gatewayBridge || value == "docker0"
		}
		return !slices.ContainsFunc(v.uplinks, func(uplink string) bool { return namesInterface(value, uplink) })
	case "-o":
		return !namesInterface(value, gatewayBridge)
	}
	return false
}

// namesInterface reports whether a name, or a prefix that ends in "+", matches an interface.
func namesInterface(pattern, name string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "+")
	return pattern == name || isPrefix && strings.HasPrefix(name, prefix)
}
