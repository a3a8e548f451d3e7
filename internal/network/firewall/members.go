package firewall

import (
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Members describes the senders of gossip and overlay traffic.
type Members struct {
	// Addresses are sorted. They are complete only if Unknown is empty.
	Addresses []string
	// Unreported lists, by ID, the workers that have joined since release 0.12.0, and whose addresses no swarmd has
	// reported. Addresses has the one from which each reaches the managers.
	Unreported []*api.Node
	// Unknown lists, by ID, the other nodes without a report.
	Unknown []*api.Node
}

// MembersOf returns the members of a swarm, including those that are down.
func MembersOf(s *store.Snapshot) Members {
	r := readReports(s)
	addresses := maps.Clone(r.addresses)
	var m Members
	byID := func(a, b *api.Node) int { return strings.Compare(a.GetId(), b.GetId()) }
	for _, n := range slices.SortedFunc(s.Nodes.All(), byID) {
		if r.hasLeft[n.GetId()] || !sendsGossip(n) || collection.NodeWithdrawn(s, n) {
			continue
		}
		// Behind NAT, this is the only record of the address from which the node's packets arrive.
		seen, wasSeen := Address(n.GetStatus().GetAddr())
		if wasSeen {
			addresses[seen] = true
		}
		if r.covers(n) {
			continue
		}
		// A manager may have reached itself through another address than its peers see.
		if wasSeen && !Manages(n) && !predatesUpgrade(s, n) {
			m.Unreported = append(m.Unreported, n)
		} else {
			m.Unknown = append(m.Unknown, n)
		}
	}
	m.Addresses = slices.Sorted(maps.Keys(addresses))
	return m
}

// Admitted returns the sorted list that every node is to have, or nil if none is to filter.
func Admitted(s *store.Snapshot) []string {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	if !state.Firewall(cluster.GetSpec()) {
		return nil
	}
	members := MembersOf(s)
	if len(members.Unknown) > 0 {
		return nil
	}
	return members.Addresses
}

// predatesUpgrade reports whether n joined before the swarm first recorded a release. Until then no node filtered beside
// a worker without a report, so its overlay traffic may be arriving from any address.
func predatesUpgrade(s *store.Snapshot, n *api.Node) bool {
	record, isUpgraded := s.Resources.Get(state.ReleaseKind)
	return !isUpgraded || n.GetMeta().GetCreatedAt().AsTime().Before(record.GetMeta().GetCreatedAt().AsTime())
}

// sendsGossip reports whether n is an engine, or a manager that runs a seed instead. A node has no description before
// its first session, and no gossip keys either.
func sendsGossip(n *api.Node) bool {
	if model.BuildsOverlays(n) {
		return true
	}
	hasEngine := pair.WantsEngine(n) || pair.EngineID(n) != ""
	return n.GetRole() == api.NodeRole_MANAGER && n.GetDescription() != nil && !hasEngine
}

// reports holds what the swarmds have said, as sets.
type reports struct {
	addresses map[string]bool
	// described holds the nodes whose addresses are reported.
	described map[string]bool
	// hasLeft holds the nodes of engines that have joined again under another ID.
	hasLeft map[string]bool
}

func readReports(s *store.Snapshot) reports {
	r := reports{addresses: map[string]bool{}, described: map[string]bool{}, hasLeft: map[string]bool{}}
	for _, h := range Hosts(s) {
		for _, addr := range h.Report.GetAddresses() {
			r.addresses[addr] = true
		}
		r.described[h.Swarmd.GetId()] = len(h.Report.GetAddresses()) > 0
		for i, id := range h.Report.GetEngineNodeIds() {
			engine, _ := s.Nodes.Get(id)
			r.described[id] = true
			r.hasLeft[id] = i > 0 && model.NodeLost(engine)
		}
	}
	return r
}

func (r reports) covers(n *api.Node) bool {
	if !model.BuildsOverlays(n) {
		return r.described[n.GetId()]
	}
	if IsDockerManager(n) {
		return false
	}
	// An engine that is joining has no ID in a report yet, but its swarmd has announced its address.
	seen, _ := Address(n.GetStatus().GetAddr())
	return r.described[n.GetId()] || r.addresses[seen]
}

// IsDockerManager reports whether n is an engine that may lead the swarm, and let nodes join without any report.
func IsDockerManager(n *api.Node) bool { return model.BuildsOverlays(n) && Manages(n) }

// Manages reports whether n is a manager, or is about to become one.
func Manages(n *api.Node) bool {
	return n.GetRole() == api.NodeRole_MANAGER || n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER
}
