package healthreport

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/network/firewall"
	"skep/internal/network/gossipwire"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/model"
)

// checkHosts reports what the machines have said about their networks.
func (h *check) checkHosts() {
	if h.Snapshot == nil {
		return
	}
	hosts := firewall.Hosts(h.Snapshot)
	cluster, _ := h.Snapshot.Clusters.Named(model.ClusterName)
	if state.Firewall(cluster.GetSpec()) {
		h.checkUnknownAddresses()
	} else {
		h.checkPublicAddresses(hosts)
	}
	admitted := firewall.Admitted(h.Snapshot)
	for _, host := range hosts {
		if isDown(host.Swarmd) { // the rest of its report is outdated
			h.checkList(host, admitted)
		} else {
			h.checkHost(host)
		}
	}
	h.checkOverlaps(hosts)
}

// checkList reports a firewall that has missed a change, because its swarmd is down. It is only a note while the whole
// machine is down.
func (h *check) checkList(host firewall.Host, admitted []string) {
	if !host.Filters() || slices.Equal(host.Report.GetAdmitted(), admitted) {
		return
	}
	name := state.NodeName(host.Engine)
	f := finding{
		kind: problem.FirewallOutdated, about: h.ofNode(host.Engine.GetId()), minor: isDown(host.Engine),
		what: fmt.Sprintf("the firewall of node %s has an outdated list of nodes", name),
	}
	if isDown(host.Engine) {
		f.about = f.about.because(host.Engine)
		f.next = fmt.Sprintf("nothing; swarmd updates the list when %s returns", name)
	}
	switch dropped := host.Drops(admitted); {
	case len(admitted) == 0:
		f.why = "its swarmd is down, so it goes on filtering, and drops the overlay traffic of any new node"
	case len(dropped) > 0:
		f.why = "its swarmd is down, so it drops the overlay traffic from " + someNames(dropped)
	default:
		f.why = "its swarmd is down, so it still admits an address that no longer belongs to a node"
	}
	h.report(f)
}

func (h *check) checkHost(host firewall.Host) {
	id, name := host.Engine.GetId(), state.NodeName(host.Engine)
	if reason := host.Report.GetFirewallProblem(); reason != "" {
		h.report(finding{
			kind: problem.FirewallFailing, about: h.ofNode(id),
			what: fmt.Sprintf("the firewall of node %s does not work", name), why: reason,
		})
	}
	if reason := host.Report.GetWireguard().GetProblem(); reason != "" {
		h.report(finding{
			kind: problem.TunnelsFailing, about: h.ofNode(id),
			what: fmt.Sprintf("node %s cannot set up its WireGuard tunnels", name), why: reason,
		})
	}
	if host.Report.GetForwardingOff() && host.Paired() {
		h.report(finding{
			kind: problem.ForwardingOff, about: h.ofNode(id),
			what: fmt.Sprintf("node %s has net.ipv4.ip_forward=0", name),
			why:  "its published ports hang, and its containers cannot reach the internet; hardening scripts set that value",
		})
	}
	if host.Report.GetForwardDropped() && host.Paired() {
		h.report(finding{
			kind: problem.ForwardDropped, about: h.ofNode(id),
			what: fmt.Sprintf("the published ports of node %s are blocked by iptables", name),
			why: "its chain FORWARD has the policy DROP, which Docker's iptables backend or ufw has set, " +
				"and Docker's nftables backend adds no exception to it",
		})
	}
	if host.Report.GetEngineRulesMissing() && host.Paired() {
		h.report(finding{
			kind: problem.EngineRulesMissing, about: h.ofNode(id),
			what: fmt.Sprintf("Docker's firewall rules on node %s are gone", name),
			why: "without them, published ports hang and containers reach no other machine; " +
				"'systemctl restart nftables' and 'nft flush ruleset' remove them",
		})
	}
}

// exposure says what a port that no firewall filters allows.
func (h *check) exposure() string {
	return fmt.Sprintf("whoever reaches UDP %d can send packets into every overlay network, and port %d is open too",
		netfault.DataPathPort(h.Snapshot), gossipwire.Port)
}

func (h *check) checkUnknownAddresses() {
	members := firewall.MembersOf(h.Snapshot)
	for _, n := range members.Unreported {
		about := h.ofNode(n.GetId())
		h.report(finding{
			kind: problem.FirewallUnreported, about: about,
			what: fmt.Sprintf("the firewall admits node %s only from %s", state.NodeName(n), n.GetStatus().GetAddr()),
			why:  "no swarmd has reported its addresses; overlay traffic from another address, as with --data-path-addr, is dropped",
			next: h.howToReport(n, about.name),
		})
	}
	for _, n := range members.Unknown {
		about := h.ofNode(n.GetId())
		h.report(finding{
			kind: problem.FirewallOpen, about: about,
			what: fmt.Sprintf("the firewall filters nothing, because the addresses of node %s are unknown", state.NodeName(n)),
			why:  "it might cut that node off; meanwhile, " + h.exposure(),
			next: h.howToReport(n, about.name),
		})
	}
}

// howToReport returns the remedy for a node whose addresses are unknown, or "" for the usual one.
func (h *check) howToReport(n *api.Node, name string) string {
	switch {
	case firewall.IsDockerManager(n):
		return "finish or revert the takeover; see 'swarmctl takeover status'"
	case isDown(n):
		return fmt.Sprintf("start it again; if it is permanently lost, run 'swarmctl node rm %s'", name)
	case h.byID[n.GetId()].Paired():
		return fmt.Sprintf("upgrade Skep on %s, and restart swarmd there", name)
	case !model.BuildsOverlays(n):
		return fmt.Sprintf("upgrade Skep on %s, and start swarmd there with the packaged systemd unit or with --firewall-file", name)
	}
	return ""
}

func (h *check) checkPublicAddresses(hosts []firewall.Host) {
	var exposed []string
	for _, m := range h.machines {
		addr := m.Engine.GetStatus().GetAddr()
		if i := slices.IndexFunc(hosts, func(host firewall.Host) bool { return host.Swarmd.GetId() == m.Swarmd.GetId() }); i >= 0 {
			addr = hosts[i].Report.GetPublicAddress()
		}
		if model.BuildsOverlays(m.Engine) && netfault.Public(addr) {
			exposed = append(exposed, fmt.Sprintf("%s (%s)", state.NodeName(m.Engine), addr))
		}
	}
	if len(exposed) == 0 {
		return
	}
	h.report(finding{
		kind: problem.FirewallOff,
		what: "Skep's firewall is off, and the internet can address " + someNames(exposed),
		why:  "unless another firewall stops it, " + h.exposure(),
	})
}
