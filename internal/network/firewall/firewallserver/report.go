package firewallserver

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/firewall"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// maxIDLen is more than any node ID has.
const maxIDLen = 64

// checkReport accepts only addresses in their canonical form, because they become part of every node's rules.
func checkReport(r *skep.HostNetwork) error {
	switch engines := r.GetEngineNodeIds(); {
	case len(r.GetAddresses()) > firewall.MaxAddresses, len(r.GetRoutes()) > firewall.MaxRoutes:
		return model.Errorf(model.Invalid, "a report is limited to %d addresses and %d routes", firewall.MaxAddresses, firewall.MaxRoutes)
	case len(r.GetFirewallProblem()) > firewall.MaxProblemLen:
		return model.Errorf(model.Invalid, "firewall_problem is limited to %d bytes", firewall.MaxProblemLen)
	case len(engines) > 1, len(engines) == 1 && (len(engines[0]) > maxIDLen || len(r.GetAddresses()) == 0):
		return model.Errorf(model.Invalid, "a report names at most one engine, and only with its addresses")
	}
	addresses := r.GetAddresses()
	if public := r.GetPublicAddress(); public != "" {
		addresses = append(slices.Clip(addresses), public)
	}
	for _, text := range addresses {
		if canonical, ok := firewall.Address(text); !ok || canonical != text {
			return model.Errorf(model.Invalid, "%.60q is not an IP address in its shortest form", text)
		}
	}
	for _, text := range r.GetRoutes() {
		if _, err := netip.ParsePrefix(text); err != nil {
			return model.Errorf(model.Invalid, "the route %.60q is not a network such as 10.0.0.0/24", text)
		}
	}
	return encryption.CheckReport(r.GetWireguard())
}

// storedReport returns nil if the swarmd has never reported.
func storedReport(s *store.Snapshot, nodeID string) *skep.HostNetwork {
	stored, _ := collection.HostNetworks().Get(s, state.HostNetworkID(nodeID))
	return stored
}

// merged returns what to store for a swarmd's report and the list that its firewall admits, and whether that is a change.
func merged(s *store.Snapshot, nodeID string, report *skep.HostNetwork, admitted []string) (next *skep.HostNetwork, changed bool) {
	stored := storedReport(s, nodeID)
	next = &skep.HostNetwork{
		NodeId: nodeID, EngineNodeIds: slices.Clone(report.GetEngineNodeIds()), Addresses: report.GetAddresses(),
		Routes: report.GetRoutes(), PublicAddress: report.GetPublicAddress(),
		FirewallProblem: report.GetFirewallProblem(), EngineRulesMissing: report.GetEngineRulesMissing(),
		ForwardingOff: report.GetForwardingOff(), Wireguard: proto.CloneOf(report.GetWireguard()),
		ForwardDropped:  report.GetForwardDropped(),
		FirewallBackend: cmp.Or(report.GetFirewallBackend(), stored.GetFirewallBackend()),
		Admitted:        admitted, KeySince: stored.GetKeySince(),
	}
	if len(next.Addresses) == 0 { // the engine is not running, and will return with the same ones
		next.Addresses = stored.GetAddresses()
	}
	if self := next.Wireguard.GetSelf(); self != nil && self.DataPathAddr == "" { // likewise
		earlier := stored.GetWireguard().GetSelf()
		self.Addr, self.DataPathAddr = earlier.GetAddr(), earlier.GetDataPathAddr()
		next.Wireguard.PathEncrypted = stored.GetWireguard().GetPathEncrypted()
	}
	if next.Wireguard == nil {
		next.Wireguard = leftBehind(stored.GetWireguard(), report.GetRoutes())
	}
	if next.Wireguard.GetSelf().GetPublicKey() != stored.GetWireguard().GetSelf().GetPublicKey() {
		next.KeySince = timestamppb.Now()
	}
	for _, id := range stored.GetEngineNodeIds() {
		if _, listed := s.Nodes.Get(id); listed && !slices.Contains(next.EngineNodeIds, id) {
			next.EngineNodeIds = append(next.EngineNodeIds, id)
		}
	}
	return next, !proto.Equal(next, stored)
}

// leftBehind returns the tunnels of a worker that has gone back to 0.12.0, or nil if they are gone. Its kernel keeps
// them until it boots, so its peers must too. That release reports their routes like any others.
func leftBehind(stored *skep.WireGuardReport, routes []string) *skep.WireGuardReport {
	hasRoute := func(p *skep.WireGuardPeer) bool { return slices.Contains(routes, p.GetDataPathAddr()+"/32") }
	if !slices.ContainsFunc(stored.GetPeers(), hasRoute) {
		return nil
	}
	kept := proto.CloneOf(stored)
	kept.Problem = "it has gone back to an earlier release, which cannot change them: upgrade it again, or reboot it to go on without them"
	return kept
}

// storeReport stores a report that has changed. The reports of removed nodes go with that write.
func (s *Server) storeReport(ctx context.Context, nodeID string, report *skep.HostNetwork, admitted []string) error {
	if _, changed := merged(s.Store.Read(), nodeID, report, admitted); !changed {
		return nil
	}
	return s.Store.Update(ctx, func(tx *store.Tx) error {
		reports := collection.HostNetworks()
		for _, other := range reports.All(tx.Snapshot) {
			if _, listed := tx.Nodes.Get(other.GetNodeId()); listed {
				continue
			}
			if _, err := reports.Remove(tx, state.HostNetworkID(other.GetNodeId())); err != nil {
				return err
			}
		}
		next, _ := merged(tx.Snapshot, nodeID, report, admitted)
		return reports.Put(tx, next)
	})
}
