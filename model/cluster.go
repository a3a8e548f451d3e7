package model

import (
	"cmp"
	"time"

	"skep/api"
)

// ClusterName is the name of the one cluster object.
const ClusterName = "default"

// MinCertificateExpiry is the shortest lifetime that node certificates may have.
const MinCertificateExpiry = time.Hour

// CheckCluster checks the spec of the cluster. Its errors have kind Invalid.
func CheckCluster(spec *api.ClusterSpec) error {
	if spec == nil {
		return Errorf(Invalid, "cluster has no spec: nothing says what to set; set spec")
	}
	if name := spec.GetAnnotations().GetName(); name != ClusterName {
		return Errorf(Invalid, "cluster name is %.80q: the one cluster is called %q; leave the name as it is", name, ClusterName)
	}
	if err := CheckWellFormed("cluster", spec); err != nil {
		return err
	}
	if e := spec.GetCaConfig().GetNodeCertExpiry(); e != nil && e.AsDuration() < MinCertificateExpiry {
		return Errorf(Invalid, "cluster.ca_config.node_cert_expiry is %v: certificates live for %v or longer, so that they can be renewed in time; give more", e.AsDuration(), MinCertificateExpiry)
	}
	for i, p := range spec.GetAcceptancePolicy().GetPolicies() {
		if s := p.GetSecret(); s != nil && s.GetAlg() != "bcrypt" {
			return Errorf(Invalid, "cluster.acceptance_policy.policies.%d.secret has algorithm %.80q: only bcrypt is known; use that", i, s.GetAlg())
		}
	}
	return checkRaft(spec.GetRaft())
}

// The ticks of raft: a leader shows itself every HeartbeatTicks and is missed after ElectionTicks,
// unless the cluster's spec says more. MaxElectionTicks bounds that, since it takes a leader to
// change the spec again.
const (
	HeartbeatTicks   = 1
	ElectionTicks    = 10
	MaxElectionTicks = 250
)

// RaftTicks returns the ticks that managers keep for a spec, which may be nil: election within
// ElectionTicks and MaxElectionTicks, heartbeat within 1 and a tenth of that, rounded up. What is
// outside is not refused: stock managers, whose ticks are longer, accept and store it.
func RaftTicks(r *api.RaftConfig) (heartbeat, election uint32) {
	election = min(max(r.GetElectionTick(), ElectionTicks), MaxElectionTicks)
	return min(max(r.GetHeartbeatTick(), HeartbeatTicks), (election+ElectionTicks-1)/ElectionTicks), election
}

// checkRaft checks ticks; 0 is the default.
func checkRaft(r *api.RaftConfig) error {
	heartbeat, election := cmp.Or(r.GetHeartbeatTick(), HeartbeatTicks), cmp.Or(r.GetElectionTick(), ElectionTicks)
	if election <= heartbeat {
		return Errorf(Invalid, "cluster.raft.election_tick is %d and heartbeat_tick %d: managers would elect anew between two heartbeats; make the first several times the second", election, heartbeat)
	}
	return nil
}
