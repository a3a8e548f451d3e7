package firewallserver

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/network/encryption"
	"skep/internal/network/firewall"
	"skep/internal/network/netfault"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// decision holds what the rules of all machines have in common.
type decision struct {
	snapshot *store.Snapshot

	enabled  bool
	admitted []string
	port     uint32
	digest   string

	tunnels *encryption.Swarm
}

// decide relies on the tunnels in a stored report only if heard has the ID of its node.
func decide(s *store.Snapshot, heard map[string]bool) *decision {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	d := &decision{snapshot: s, enabled: state.Firewall(cluster.GetSpec()), tunnels: encryption.Read(s)}
	d.tunnels.TrustOnly(heard)
	if !d.enabled {
		d.digest = "off"
		return d
	}
	d.admitted = firewall.Admitted(s)
	d.port = netfault.DataPathPort(s)
	d.digest = fmt.Sprintf("%.12x", sha256.Sum256(fmt.Append(nil, d.port, d.admitted)))
	return d
}

// rulesFor returns the rules of a swarmd's machine.
func (d *decision) rulesFor(nodeID string) *skep.FirewallRules {
	rules := &skep.FirewallRules{Digest: d.digest, Enabled: d.enabled, Admitted: d.admitted, DataPathPort: d.port}
	if rules.Wireguard = d.tunnels.PlanFor(nodeID); rules.Wireguard != nil {
		encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(rules.Wireguard) // its texts have been stored
		rules.Digest += fmt.Sprintf("-%.12x", sha256.Sum256(encoded))
	}
	return rules
}

// listInForce returns the addresses that the caller's firewall admits, or nil if it filters nothing.
func (d *decision) listInForce(nodeID string, r *skep.SyncHostRequest) []string {
	if r.GetHost().GetFirewallProblem() != "" {
		return nil
	}
	firewallDigest, _, _ := strings.Cut(r.GetDigest(), "-")
	if firewallDigest == d.digest {
		return d.admitted
	}
	return storedReport(d.snapshot, nodeID).GetAdmitted()
}
