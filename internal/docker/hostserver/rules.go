package hostserver

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/docker/encryption"
	"skep/internal/docker/firewall"
	"skep/internal/observe/netfault"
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
	managers []string
	digest   string

	tunnels *encryption.Swarm
}

// decide relies on the tunnels in a stored report only if heard has the ID of its node.
func decide(s *store.Snapshot, heard map[string]bool) *decision {
	cluster, _ := s.Clusters.Named(model.ClusterName)
	d := &decision{snapshot: s, enabled: state.Firewall(cluster.GetSpec()), tunnels: encryption.Read(s)}
	d.tunnels.TrustOnly(heard)
	if !d.enabled {
		return d
	}
	if members := firewall.MembersOf(s); len(members.Unknown) == 0 {
		d.admitted = members.Addresses
	}
	for n := range s.Nodes.All() {
		if firewall.Manages(n) {
			d.managers = append(d.managers, n.GetId())
		}
	}
	d.port = netfault.DataPathPort(s)
	d.digest = fmt.Sprintf("%.12x", sha256.Sum256(fmt.Append(nil, d.port, d.admitted)))
	return d
}

// rulesFor returns the rules of a swarmd's machine.
func (d *decision) rulesFor(nodeID string) *skep.FirewallRules {
	rules := d.firewallFor(nodeID)
	if rules.Wireguard = d.tunnels.PlanFor(nodeID); rules.Wireguard != nil {
		encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(rules.Wireguard) // its texts have been stored
		rules.Digest += fmt.Sprintf("-%.12x", sha256.Sum256(encoded))
	}
	return rules
}

func (d *decision) firewallFor(nodeID string) *skep.FirewallRules {
	if !d.enabled {
		return &skep.FirewallRules{Digest: "off"}
	}
	onlyManager := slices.Equal(d.managers, []string{nodeID})
	return &skep.FirewallRules{
		Digest: fmt.Sprint(d.digest, "-", onlyManager), Enabled: true, Admitted: d.admitted, DataPathPort: d.port, Expires: !onlyManager,
	}
}
