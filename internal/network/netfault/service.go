package netfault

import (
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/store"
)

// ServiceWarnings returns a warning for each network on which the tasks of a service depend on a broken link:
// one between a node of theirs and another node of that network.
func ServiceWarnings(s *store.Snapshot, serviceID string) []string {
	broken := slices.DeleteFunc(Stored(s).GetLinks(), func(l *skep.ProbedLink) bool { return !Broken(l) })
	if len(broken) == 0 {
		return nil
	}
	type attachment struct{ networkID, nodeID string }
	own := map[attachment]bool{}
	for t := range s.TasksOf(serviceID) {
		for _, a := range t.GetNetworks() {
			if placed(t) {
				own[attachment{a.GetNetwork().GetId(), t.GetNodeId()}] = true
			}
		}
	}
	var warnings []string
	overlays := Overlays(s)
	spans := Spans(s, overlays)
	for _, o := range overlays {
		var spanned []*skep.ProbedLink
		for _, l := range broken {
			from, to := l.GetFromNodeId(), l.GetToNodeId()
			used := own[attachment{o.ID, from}] && spans[o.ID][to] || own[attachment{o.ID, to}] && spans[o.ID][from]
			if l = o.through(l); used && Broken(l) {
				spanned = append(spanned, l)
			}
		}
		if len(spanned) == 0 {
			continue
		}
		first, others := spanned[0], ""
		if len(spanned) > 1 {
			others = fmt.Sprintf(" and %d more", len(spanned)-1)
		}
		warnings = append(warnings, fmt.Sprintf(
			"network %s spans the broken link from %s to %s (%s)%s, so requests may hang: run 'swarmctl network check'",
			o.Name, NodeName(s, first.GetFromNodeId()), NodeName(s, first.GetToNodeId()), Summary(first, DataPathPort(s)), others))
	}
	return warnings
}

// through returns the faults of l that affect o.
func (o Overlay) through(l *skep.ProbedLink) *skep.ProbedLink {
	own := &skep.ProbedLink{FromNodeId: l.GetFromNodeId(), ToNodeId: l.GetToNodeId(), Mtu: l.GetMtu(), WrongSource: l.GetWrongSource()}
	for _, c := range l.GetBlocked() {
		if c != skep.Channel_CHANNEL_ESP || o.Encrypted {
			own.Blocked = append(own.Blocked, c)
		}
	}
	if o.MTU > l.GetMtu() {
		own.Oversized = l.GetOversized()
	}
	return own
}
