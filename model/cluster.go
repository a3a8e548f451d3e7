package model

import (
	"cmp"
	"time"

	"skep/api"
	"skep/internal/state"
)

// ClusterName is the name of the one cluster object.
const ClusterName = "default"

// MinCertificateExpiry is the shortest lifetime that node certificates may have.
const MinCertificateExpiry = time.Hour

// CheckCluster validates a cluster spec. Errors have kind Invalid.
func CheckCluster(spec *api.ClusterSpec) error {
	if spec == nil {
		return Errorf(Invalid, "cluster spec is required")
	}
	if name := spec.GetAnnotations().GetName(); name != ClusterName {
		return Errorf(Invalid, "invalid cluster name %.80q: must be %q", name, ClusterName)
	}
	if err := CheckWellFormed("cluster", spec); err != nil {
		return err
	}
	if err := state.CheckLocalDataLabel(spec.GetAnnotations().GetLabels()); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := state.CheckImagePruneLabel(spec.GetAnnotations().GetLabels()); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := state.CheckFirewallLabel(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if err := state.CheckWireGuardLabel(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if _, err := state.DefaultMTU(spec); err != nil {
		return Errorf(Invalid, "%w", err)
	}
	if e := spec.GetCaConfig().GetNodeCertExpiry(); e != nil && e.AsDuration() < MinCertificateExpiry {
		return Errorf(Invalid, "cluster.ca_config.node_cert_expiry is %v: must be at least %v to leave time for renewal", e.AsDuration(), MinCertificateExpiry)
	}
	for i, p := range spec.GetAcceptancePolicy().GetPolicies() {
		if s := p.GetSecret(); s != nil && s.GetAlg() != "bcrypt" {
			return Errorf(Invalid, "cluster.acceptance_policy.policies.%d.secret has unsupported algorithm %.80q: use bcrypt", i, s.GetAlg())
		}
	}
	return checkRaft(spec.GetRaft())
}

// Raft timing, in ticks. HeartbeatTicks and ElectionTicks are both defaults and minimums. The
// election timeout is capped because correcting an excessive value requires a leader.
const (
	HeartbeatTicks   = 1
	ElectionTicks    = 10
	MaxElectionTicks = 250
)

// RaftTicks returns the effective timing for r, which may be nil. The election timeout is clamped
// to [ElectionTicks, MaxElectionTicks] and the heartbeat to a tenth of it, rounded up. Values are
// clamped instead of rejected because Docker, whose ticks are longer, accepts them.
func RaftTicks(r *api.RaftConfig) (heartbeat, election uint32) {
	election = min(max(r.GetElectionTick(), ElectionTicks), MaxElectionTicks)
	return min(max(r.GetHeartbeatTick(), HeartbeatTicks), (election+ElectionTicks-1)/ElectionTicks), election
}

func checkRaft(r *api.RaftConfig) error {
	heartbeat, election := cmp.Or(r.GetHeartbeatTick(), HeartbeatTicks), cmp.Or(r.GetElectionTick(), ElectionTicks)
	if election <= heartbeat {
		return Errorf(Invalid, "cluster.raft.election_tick (%d) must be greater than heartbeat_tick (%d), preferably several times greater", election, heartbeat)
	}
	return nil
}
