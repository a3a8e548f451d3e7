package healthreport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/network/encryption"
	"skep/internal/network/netfault"
	"skep/model"
)

// openTunnel is the remedy for a tunnel that does not reach a node.
func openTunnel(name string) string {
	return fmt.Sprintf("allow UDP %d to %s in the firewalls of the machines and of their provider; "+
		"if %[2]s has ufw, also run 'ufw allow in on skep0' there", encryption.Port, name)
}

// narrowTunnels is the remedy for a tunnel that loses packets over mtu bytes.
func narrowTunnels(mtu uint32) string {
	return fmt.Sprintf("run 'swarmctl cluster update --default-mtu %d', which also lowers the MTU of the tunnels", mtu)
}

// clearPair is two machines between which overlay traffic is readable.
type clearPair struct {
	a, b *encryption.Machine
	// publicAddr is the address of one of them, if the traffic uses a public one.
	publicAddr string
}

// checkUnencrypted reports one problem, which explains the worst pair. probed has the public data path addresses.
func (h *check) checkUnencrypted(probed []*skep.ProbedNode) {
	swarm := encryption.Read(h.Snapshot)
	pairs := h.clearPairs(swarm, probed)
	if len(pairs) == 0 {
		return
	}
	worst := pairs[max(slices.IndexFunc(pairs, func(p clearPair) bool { return p.publicAddr != "" }), 0)]
	what := fmt.Sprintf("the traffic between %s and %s is not encrypted", worst.a.Name(), worst.b.Name())
	if worst.publicAddr != "" {
		what += ", and uses the public address " + worst.publicAddr
	}
	if len(pairs) > 1 {
		what += fmt.Sprintf(" (%d pairs are not encrypted)", len(pairs))
	}
	cause, remedy := h.whyClear(swarm, worst)
	h.report(finding{
		kind: problem.NetworkUnencrypted, worse: worst.publicAddr != "", what: what,
		why: cause + "; anyone on the path between them can read and alter what their containers exchange", next: remedy,
	})
}

// clearPairs returns the pairs without a tunnel that share an unencrypted network.
func (h *check) clearPairs(swarm *encryption.Swarm, probed []*skep.ProbedNode) []clearPair {
	public := map[string]string{}
	for _, n := range probed {
		public[n.GetNodeId()] = n.GetDataPathAddr()
	}
	overlays := slices.DeleteFunc(netfault.Overlays(h.Snapshot), func(o netfault.Overlay) bool { return o.Encrypted })
	spans := netfault.Spans(h.Snapshot, overlays)
	machines := slices.DeleteFunc(slices.Clone(swarm.Machines), func(m *encryption.Machine) bool { return model.NodeLost(m.Engine) })
	slices.SortFunc(machines, func(a, b *encryption.Machine) int { return strings.Compare(a.Name(), b.Name()) })
	var pairs []clearPair
	for i, a := range machines {
		for _, b := range machines[i+1:] {
			spansBoth := func(o netfault.Overlay) bool { return spans[o.ID][a.Engine.GetId()] && spans[o.ID][b.Engine.GetId()] }
			if encryption.IsEncrypted(a, b) || !slices.ContainsFunc(overlays, spansBoth) {
				continue
			}
			pairs = append(pairs, clearPair{a: a, b: b, publicAddr: cmp.Or(publicAddrOf(a, public), publicAddrOf(b, public))})
		}
	}
	return pairs
}

// publicAddrOf returns the data path address of m if that is public. Only a paired machine has been probed.
func publicAddrOf(m *encryption.Machine, probed map[string]string) string {
	if addr := m.Engine.GetStatus().GetAddr(); !m.Paired() && netfault.Public(addr) {
		return addr
	}
	return probed[m.Engine.GetId()]
}

// whyClear returns the cause, and the remedy unless it is the usual one.
func (h *check) whyClear(swarm *encryption.Swarm, p clearPair) (cause, remedy string) {
	if swarm.InTakeover() {
		return "a takeover's trial starts no tunnel", "finish the takeover; see 'swarmctl takeover status'"
	}
	for _, m := range []*encryption.Machine{p.a, p.b} {
		name := m.Name()
		switch {
		case !m.Paired():
			return "node " + name + " has no swarmd", "install Skep on " + name + " with 'swarmctl node add ssh://USER@HOST'"
		case m.Report == nil:
			return "node " + name + " runs an earlier release", "run 'swarmctl cluster upgrade'"
		case m.Report.GetUnavailable() != "":
			return "node " + name + " " + m.Report.GetUnavailable(), "change that on " + name + ", and the tunnel starts by itself"
		}
	}
	switch _, reason := swarm.Decide(p.a, p.b); reason {
	case encryption.TurnedOff:
		return "encryption is turned off", ""
	case encryption.ManagersUpgrading:
		return "the tunnels start once every manager runs this release", "run 'swarmctl cluster upgrade'"
	case encryption.Userspace:
		return "a kernel lacks WireGuard, and an upgraded swarm does not start to use the slower wireguard-go by itself",
			"run 'apt-get install wireguard-go' where the module is missing, and then 'swarmctl cluster update --encryption'"
	default:
		return h.whyOnTrial(swarm, p)
	}
}

func (h *check) whyOnTrial(swarm *encryption.Swarm, p clearPair) (cause, remedy string) {
	for _, trial := range []*skep.ProbedLink{swarm.Trial(p.a, p.b), swarm.Trial(p.b, p.a)} {
		if netfault.Clean(trial) {
			continue
		}
		to := h.hostname(trial.GetToNodeId())
		cause = fmt.Sprintf("their traffic moves into WireGuard once its probes pass, and those to %s show %q",
			to, netfault.Summary(trial, netfault.DataPathPort(h.Snapshot)))
		if len(trial.GetBlocked()) == 0 && trial.GetOversized() != skep.ProbedLink_NONE {
			return cause, narrowTunnels(trial.GetMtu())
		}
		return cause, openTunnel(to)
	}
	return "their traffic moves into WireGuard once its probes have passed", "run 'swarmctl network check', which sends them now"
}

// lostTunnelRemedy returns the remedy for a machine whose swarmd is down, or "" for the usual one. Without its package
// the machine has no tunnels, and its peers go on refusing cleartext.
func (h *check) lostTunnelRemedy(nodeID, name string) string {
	if h.Snapshot == nil {
		return ""
	}
	m := encryption.Read(h.Snapshot).Machine(nodeID)
	if m == nil || len(m.Report.GetPeers()) == 0 {
		return ""
	}
	return fmt.Sprintf("start swarmd on %[1]s; if Skep was removed there, its containers reach no other machine: "+
		"install the package again and start swarmd, or run 'swarmctl node rm --force %[1]s'", name)
}

// checkIPsecVersions reports the encrypted networks that span Docker 29.0.0 to 29.2.0 and other versions. Those derive
// different keys, so their ESP packets arrive, as the probes do, and are then discarded.
func (h *check) checkIPsecVersions() {
	overlays := slices.DeleteFunc(netfault.Overlays(h.Snapshot), func(o netfault.Overlay) bool { return !o.Encrypted })
	if len(overlays) == 0 {
		return
	}
	spans, swarm := netfault.Spans(h.Snapshot, overlays), encryption.Read(h.Snapshot)
	for _, o := range overlays {
		var odd, others []*encryption.Machine
		for _, m := range swarm.Machines {
			if !spans[o.ID][m.Engine.GetId()] {
				continue
			}
			if hasOddIPsec(m.Engine.GetDescription().GetEngine().GetEngineVersion()) {
				odd = append(odd, m)
			} else {
				others = append(others, m)
			}
		}
		if len(odd) > 0 && len(others) > 0 {
			h.reportIPsecVersions(o.Name, odd, others)
		}
	}
}

func (h *check) reportIPsecVersions(network string, odd, others []*encryption.Machine) {
	list := func(machines []*encryption.Machine) string {
		var names []string
		for _, m := range machines {
			names = append(names, fmt.Sprintf("%s (Docker %s)", m.Name(), m.Engine.GetDescription().GetEngine().GetEngineVersion()))
		}
		return someNames(slices.Sorted(slices.Values(names)))
	}
	f := finding{
		kind: problem.IPsecVersions, about: ofName(network),
		what: fmt.Sprintf("network %s carries nothing between %s and %s", network, list(odd), list(others)),
		why:  "with the option encrypted, Docker 29.0.0 to 29.2.0 cannot exchange traffic with other versions",
	}
	if encryption.AllEncrypted(slices.Concat(odd, others)) {
		f.next = "create the network again without that option, which it no longer needs, because WireGuard encrypts the traffic " +
			"between those machines; or upgrade Docker to a version after 29.2.0"
	}
	h.report(f)
}

func hasOddIPsec(version string) bool {
	var major, minor, patch int
	_, _ = fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch) // a development build has no number
	return major == 29 && slices.Compare([]int{minor, patch}, []int{2, 0}) <= 0
}
