package ingress

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/firewall"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/dockerversion"
	"skep/model"
	"skep/store"
)

// Engines says how the engines of a swarm take a change of a port's target. Nodes that are down count, so that a reboot
// changes nothing.
type Engines struct {
	// nftables holds those with that backend, and unreported those that may have it.
	nftables, unreported []*api.Node
	// closing holds those that close a port unless new tasks list its earlier targets.
	closing []*api.Node
	// allMap means that there are engines, and that each counts the users of a port whatever their targets.
	allMap bool
}

// EnginesOf reads the nodes of s, and the reports of their swarmds.
func EnginesOf(s *store.Snapshot) Engines {
	var e Engines
	var all, mapping int
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !model.BuildsOverlays(m.Engine) {
			continue
		}
		all++
		version := versionOf(m.Engine)
		if dockerversion.MapsMeshPorts(version) {
			mapping++
		}
		switch backend := firewall.BackendOf(s, m); {
		case backend == skep.HostNetwork_NFTABLES:
			e.nftables = append(e.nftables, m.Engine)
		case backend == skep.HostNetwork_UNKNOWN && dockerversion.AllowsNftables(version):
			e.unreported = append(e.unreported, m.Engine)
		case dockerversion.ClosesRetargetedPorts(version):
			e.closing = append(e.closing, m.Engine)
		}
	}
	e.allMap = all > 0 && mapping == all
	return e
}

func versionOf(n *api.Node) string { return n.GetDescription().GetEngine().GetEngineVersion() }

// ListEarlierTargets reports whether new tasks get the entries of [Held.Extend].
func (e Engines) ListEarlierTargets() bool {
	return len(e.nftables)+len(e.unreported) == 0 && !e.allMap
}

// Exposed describes the running engines that need the earlier targets and do not get them, or returns "".
func (e Engines) Exposed() string {
	if e.ListEarlierTargets() {
		return ""
	}
	var names []string
	for _, n := range e.closing {
		if !model.NodeLost(n) {
			names = append(names, fmt.Sprintf("%s (Docker %s)", state.NodeName(n), versionOf(n)))
		}
	}
	return someNames(names)
}

// Obstacle says why new tasks list no earlier target. It is only for engines of which some are [Engines.Exposed].
func (e Engines) Obstacle() string {
	if len(e.nftables) > 0 {
		return fmt.Sprintf("the nftables backend of %s rules out Skep's workaround", namesOf(e.nftables))
	}
	return fmt.Sprintf("Skep's workaround fails on Docker's nftables backend, which %s may have, as no current swarmd reports from there",
		namesOf(e.unreported))
}

// CheckChange refuses new ports of a service if an engine would close one of them, because a task still has another
// entry for it. old is nil for a new service.
func CheckChange(s *store.Snapshot, old *api.Service, spec *api.ServiceSpec) error {
	had := Entries(old.GetEndpoint().GetPorts())
	added := slices.DeleteFunc(Entries(spec.GetEndpoint().GetPorts()), func(e state.PortEntry) bool {
		return e.Published == 0 || slices.Contains(had, e)
	})
	if len(added) == 0 {
		return nil
	}
	engines := EnginesOf(s)
	exposed := engines.Exposed()
	if exposed == "" {
		return nil
	}
	inUse := entriesInUse(s)
	for _, e := range added {
		if others := inUse.beside([]state.PortEntry{e}); len(others) > 0 {
			return model.Errorf(model.Precondition, "port %s cannot change from %s to %s while tasks have it: %s would close it, and %s; "+
				"first deploy without that port, and once those tasks have stopped, deploy with the new one; or upgrade Docker there to 29.8 or later",
				PortOf(e), entryText(others[0]), entryText(e), exposed, engines.Obstacle())
		}
	}
	return nil
}

// entriesInUse leaves out the tasks of lost nodes, which the other engines have dropped.
func entriesInUse(s *store.Snapshot) (inUse Held) {
	for t := range s.Tasks.All() {
		n, placed := s.Nodes.Get(t.GetNodeId())
		isLost := t.GetNodeId() != "" && (!placed || model.NodeLost(n))
		if holds(t) && !model.Terminal(t.GetStatus().GetState()) && !isLost {
			inUse.add(Entries(t.GetEndpoint().GetPorts()), 1)
		}
	}
	return inUse
}

func entryText(e state.PortEntry) string {
	if e.Name != "" {
		return fmt.Sprintf("%d:%d (%q)", e.Published, e.Target, e.Name)
	}
	return fmt.Sprintf("%d:%d", e.Published, e.Target)
}

func namesOf(nodes []*api.Node) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = state.NodeName(n)
	}
	return someNames(names)
}

func someNames(names []string) string { return describe.FirstFew(slices.Sorted(slices.Values(names))) }
