package healthreport

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/network/netfault"
	"skep/store"
)

// NetworkProblems returns the problems that the report would have for some findings of the network checks, the
// most severe first.
func NetworkProblems(s *store.Snapshot, findings *skep.NetworkFindings) []*skep.Problem {
	h := newCheck(Facts{Snapshot: s, Nodes: slices.Collect(s.Nodes.All())})
	h.checkFindings(findings)
	slices.SortStableFunc(h.response.Problems, func(x, y *skep.Problem) int { return cmp.Compare(y.Severity, x.Severity) })
	return h.response.Problems
}

func (h *check) checkNetwork() {
	if h.Snapshot != nil {
		h.checkFindings(netfault.Stored(h.Snapshot))
	}
}

func (h *check) checkFindings(findings *skep.NetworkFindings) {
	h.checkBlockedLinks(findings.GetLinks())
	h.checkSources(findings.GetLinks())
	h.checkMTU(findings.GetLinks())
	h.checkListeners(findings.GetNodes())
	h.checkUnencrypted(findings.GetNodes())
	h.checkIPsecVersions()
}

func (h *check) hostname(nodeID string) string { return netfault.NodeName(h.Snapshot, nodeID) }

// checkBlockedLinks reports one problem for each node that misses traffic, because the usual cause is its firewall.
func (h *check) checkBlockedLinks(links []*skep.ProbedLink) {
	senders := map[string]map[skep.Channel][]string{} // by receiver
	inTunnel := map[string]bool{}                     // likewise
	for _, l := range links {
		to := l.GetToNodeId()
		for _, c := range l.GetBlocked() {
			if l.GetEncrypted() && c != skep.Channel_CHANNEL_ESP {
				inTunnel[to] = true
			}
			if senders[to] == nil {
				senders[to] = map[skep.Channel][]string{}
			}
			senders[to][c] = append(senders[to][c], h.hostname(l.GetFromNodeId()))
		}
	}
	for _, n := range h.listed {
		if blocked := senders[n.GetId()]; blocked != nil {
			h.reportBlocked(n.GetId(), blocked, inTunnel[n.GetId()])
		}
	}
}

func (h *check) reportBlocked(nodeID string, senders map[skep.Channel][]string, inTunnel bool) {
	var sources, effects []string
	ports := map[string][]string{} // by source, which names the senders
	for _, c := range slices.Sorted(maps.Keys(senders)) {
		source := someNames(slices.Sorted(slices.Values(senders[c])))
		if ports[source] == nil {
			sources = append(sources, source)
		}
		port := netfault.ChannelName(c, netfault.DataPathPort(h.Snapshot))
		ports[source], effects = append(ports[source], port), append(effects, effectWithout(c, port))
	}
	for i, source := range sources {
		sources[i] = joinNames(ports[source]) + " from " + source
	}
	f := finding{
		kind: problem.NetworkBlocked, about: h.ofNode(nodeID),
		what: fmt.Sprintf("node %s does not receive %s", h.hostname(nodeID), strings.Join(sources, "; ")),
		why:  strings.Join(slices.Compact(effects), "; "),
	}
	if inTunnel {
		f.what += " through WireGuard"
		f.next = openTunnel(h.hostname(nodeID)) + "; then run 'swarmctl network check'"
	}
	h.report(f)
}

func effectWithout(c skep.Channel, port string) string {
	switch c {
	case skep.Channel_CHANNEL_DATA:
		return "without " + port + ", requests between containers on these nodes hang"
	case skep.Channel_CHANNEL_ESP:
		return "without ESP (IP protocol 50), requests on encrypted networks hang"
	}
	return "without gossip, service names can miss the tasks on other nodes"
}

// checkSources reports one problem for each node whose overlay traffic arrives from another address, because the
// usual cause is its routes.
func (h *check) checkSources(links []*skep.ProbedLink) {
	receivers, sources := map[string][]string{}, map[string][]string{} // by sender
	for _, l := range links {
		if from := l.GetFromNodeId(); l.GetWrongSource() != "" {
			receivers[from] = append(receivers[from], h.hostname(l.GetToNodeId()))
			sources[from] = append(sources[from], l.GetWrongSource())
		}
	}
	list := func(names []string) string { return someNames(slices.Compact(slices.Sorted(slices.Values(names)))) }
	for _, n := range h.listed {
		if id := n.GetId(); receivers[id] != nil {
			h.report(finding{
				kind: problem.NetworkWrongSource, about: h.ofNode(id),
				what: fmt.Sprintf("the overlay traffic of node %s reaches %s from the wrong address", h.hostname(id), list(receivers[id])),
				why: "it comes from " + list(sources[id]) + ", and engines accept it only from the node's data path address, " +
					"so requests between containers on these nodes hang",
			})
		}
	}
}

// checkMTU reports the networks that send larger packets than a link carries. One MTU must suit all links, so
// this is one problem.
func (h *check) checkMTU(links []*skep.ProbedLink) {
	overlays, defaultMTU := netfault.Overlays(h.Snapshot), netfault.DefaultMTU(h.Snapshot)
	largest := defaultMTU
	for _, o := range overlays {
		largest = max(largest, o.MTU)
	}
	narrow := slices.DeleteFunc(slices.Clone(links), func(l *skep.ProbedLink) bool {
		return l.GetOversized() == skep.ProbedLink_NONE || l.GetMtu() >= largest
	})
	if len(narrow) == 0 {
		return
	}
	worst := slices.MinFunc(narrow, func(a, b *skep.ProbedLink) int {
		return cmp.Or(cmp.Compare(b.GetOversized(), a.GetOversized()), cmp.Compare(a.GetMtu(), b.GetMtu()))
	})
	mtu, drops := worst.GetMtu(), worst.GetOversized() == skep.ProbedLink_DROPPED
	verb, effect := "fragments", "which is slower, and fails where a firewall drops fragments"
	if drops {
		verb, effect = "drops", "so large requests and replies hang"
	}
	what := fmt.Sprintf("the link from %s to %s %s packets over %d bytes",
		h.hostname(worst.GetFromNodeId()), h.hostname(worst.GetToNodeId()), verb, mtu)
	if len(narrow) > 1 {
		what += fmt.Sprintf(" (%d links have a small MTU)", len(narrow))
	}
	if worst.GetEncrypted() && !slices.ContainsFunc(overlays, func(o netfault.Overlay) bool { return o.Encrypted }) {
		h.report(finding{kind: problem.NetworkMTU, worse: drops, what: what, why: "its tunnel sends larger ones, " + effect, next: narrowTunnels(mtu)})
		return
	}
	var exceeding, steps []string
	ingressAdvice := ""
	for _, o := range overlays {
		if o.MTU <= mtu {
			continue
		}
		if exceeding = append(exceeding, o.Name); o.Ingress {
			ingressAdvice = fmt.Sprintf("; for %[1]s, run 'swarmctl network rm %[1]s' and 'swarmctl network create %[1]s --ingress' "+
				"while no service publishes a port through it", o.Name)
		}
	}
	if defaultMTU > mtu {
		steps = append(steps, fmt.Sprintf("run 'swarmctl cluster update --default-mtu %d'", mtu))
	}
	why := "new networks would send larger ones"
	if len(exceeding) > 0 {
		why = networksText(exceeding, "sends", "send") + " larger ones, " + effect
		steps = append(steps, problem.NetworkMTU.Remedy("")+ingressAdvice)
	}
	h.report(finding{kind: problem.NetworkMTU, worse: drops, what: what, why: why, next: strings.Join(steps, ", then ")})
}

// networksText formats "network a sends" or "networks a and b send". It lists more names than someNames does,
// because each network needs its own repair.
func networksText(names []string, singular, plural string) string {
	const limit = 50
	if len(names) == 1 {
		return "network " + names[0] + " " + singular
	}
	if len(names) > limit {
		names = append(names[:limit:limit], fmt.Sprintf("%d more", len(names)-limit))
	}
	return "networks " + joinNames(names) + " " + plural
}

// checkListeners reports the nodes on which a port of the routing mesh is closed.
func (h *check) checkListeners(nodes []*skep.ProbedNode) {
	for _, n := range nodes {
		closed, noun := n.GetClosedPorts(), "port"
		if len(closed) == 0 {
			continue
		}
		if len(closed) > 1 {
			noun = "ports"
		}
		about := h.ofNode(n.GetNodeId())
		about.services = h.servicesWhere(func(svc *api.Service) bool {
			return slices.ContainsFunc(svc.GetEndpoint().GetPorts(), func(p *api.PortConfig) bool {
				return slices.Contains(closed, fmt.Sprintf("%d/%s", p.GetPublishedPort(), strings.ToLower(p.GetProtocol().String())))
			})
		})
		h.report(finding{
			kind: problem.PortNotListening, about: about,
			what: fmt.Sprintf("node %s does not listen on the published %s %s", h.hostname(n.GetNodeId()), noun, someNames(closed)),
			why:  "its Docker Engine should while the service has a running task, so clients of this node may be refused",
		})
	}
}
