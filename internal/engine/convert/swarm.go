package convert

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/state"
)

var caProtocols = enum[api.ExternalCA_CAProtocol, swarm.ExternalCAProtocol]{api.ExternalCA_CFSSL: swarm.ExternalCAProtocolCFSSL}

// Swarm returns the Docker form of a cluster.
func Swarm(c *api.Cluster) swarm.Swarm {
	root := c.GetRootCa()
	return swarm.Swarm{
		ID:                     c.GetId(),
		Meta:                   meta(c.GetMeta()),
		Spec:                   swarmSpec(c.GetSpec()),
		TLSInfo:                rootInfo(root.GetCaCert()),
		RootRotationInProgress: root.GetRootRotation() != nil,
		DefaultAddrPool:        parsable(c.GetDefaultAddressPool(), netip.ParsePrefix),
		SubnetSize:             c.GetSubnetSize(),
		DataPathPort:           c.GetVXLANUDPPort(),
		JoinTokens:             swarm.JoinTokens{Worker: root.GetJoinTokens().GetWorker(), Manager: root.GetJoinTokens().GetManager()},
	}
}

func rootInfo(bundle []byte) swarm.TLSInfo {
	info := swarm.TLSInfo{TrustRoot: string(bundle)}
	if block, _ := pem.Decode(bundle); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			info.CertIssuerSubject, info.CertIssuerPublicKey = cert.RawSubject, cert.RawSubjectPublicKeyInfo
		}
	}
	return info
}

func swarmSpec(s *api.ClusterSpec) swarm.Spec {
	raft := s.GetRaft()
	return swarm.Spec{
		Annotations:   annotations(s.GetAnnotations()),
		Orchestration: swarm.OrchestrationConfig{TaskHistoryRetentionLimit: new(s.GetOrchestration().GetTaskHistoryRetentionLimit())},
		Raft: swarm.RaftConfig{
			SnapshotInterval:           raft.GetSnapshotInterval(),
			KeepOldSnapshots:           new(raft.GetKeepOldSnapshots()),
			LogEntriesForSlowFollowers: raft.GetLogEntriesForSlowFollowers(),
			ElectionTick:               int(raft.GetElectionTick()),
			HeartbeatTick:              int(raft.GetHeartbeatTick()),
		},
		Dispatcher: swarm.DispatcherConfig{HeartbeatPeriod: s.GetDispatcher().GetHeartbeatPeriod().AsDuration()},
		CAConfig: swarm.CAConfig{
			NodeCertExpiry: s.GetCaConfig().GetNodeCertExpiry().AsDuration(),
			ForceRotate:    s.GetCaConfig().GetForceRotate(),
			ExternalCAs: each(s.GetCaConfig().GetExternalCas(), func(c *api.ExternalCA) *swarm.ExternalCA {
				return &swarm.ExternalCA{Protocol: caProtocols[c.Protocol], URL: c.Url, Options: c.Options, CACert: string(c.CaCert)}
			}),
		},
		TaskDefaults:     swarm.TaskDefaults{LogDriver: driver(s.GetTaskDefaults().GetLogDriver())},
		EncryptionConfig: swarm.EncryptionConfig{AutoLockManagers: s.GetEncryptionConfig().GetAutoLockManagers()},
	}
}

// ParseSwarmUpdate converts a cluster spec that replaces old. Some clients send partial specs, so
// an omitted name, number, duration or setting of Skep keeps its value.
func ParseSwarmUpdate(old *api.ClusterSpec, s swarm.Spec) (*api.ClusterSpec, error) {
	var p parser
	raft := old.GetRaft()
	labels := s.Labels
	for _, key := range []string{state.LocalDataLabel, state.ImagePruneLabel, state.DefaultMTULabel, state.FirewallLabel, state.WireGuardLabel} {
		if value := old.GetAnnotations().GetLabels()[key]; value != "" {
			merged := map[string]string{key: value}
			maps.Copy(merged, labels)
			labels = merged
		}
	}
	out := &api.ClusterSpec{
		Annotations:      &api.Annotations{Name: cmp.Or(s.Name, old.GetAnnotations().GetName()), Labels: labels},
		AcceptancePolicy: old.GetAcceptancePolicy(),
		Orchestration: &api.OrchestrationConfig{
			TaskHistoryRetentionLimit: valueOr(s.Orchestration.TaskHistoryRetentionLimit, old.GetOrchestration().GetTaskHistoryRetentionLimit()),
		},
		Raft: &api.RaftConfig{
			SnapshotInterval:           cmp.Or(s.Raft.SnapshotInterval, raft.GetSnapshotInterval()),
			KeepOldSnapshots:           valueOr(s.Raft.KeepOldSnapshots, raft.GetKeepOldSnapshots()),
			LogEntriesForSlowFollowers: cmp.Or(s.Raft.LogEntriesForSlowFollowers, raft.GetLogEntriesForSlowFollowers()),
			ElectionTick:               cmp.Or(narrow[uint32](&p, "ElectionTick", s.Raft.ElectionTick), raft.GetElectionTick()),
			HeartbeatTick:              cmp.Or(narrow[uint32](&p, "HeartbeatTick", s.Raft.HeartbeatTick), raft.GetHeartbeatTick()),
		},
		Dispatcher: &api.DispatcherConfig{HeartbeatPeriod: cmp.Or(durationIfSet(s.Dispatcher.HeartbeatPeriod), old.GetDispatcher().GetHeartbeatPeriod())},
		CaConfig: &api.CAConfig{
			NodeCertExpiry: cmp.Or(durationIfSet(s.CAConfig.NodeCertExpiry), old.GetCaConfig().GetNodeCertExpiry()),
			SigningCaCert:  []byte(s.CAConfig.SigningCACert),
			SigningCaKey:   []byte(s.CAConfig.SigningCAKey),
			ForceRotate:    cmp.Or(s.CAConfig.ForceRotate, old.GetCaConfig().GetForceRotate()),
			ExternalCas: eachNonNull(&p, "ExternalCAs", s.CAConfig.ExternalCAs, func(c *swarm.ExternalCA) *api.ExternalCA {
				return &api.ExternalCA{Protocol: caProtocols.parse(&p, "Protocol", c.Protocol), Url: c.URL, Options: c.Options, CaCert: []byte(c.CACert)}
			}),
		},
		TaskDefaults:     &api.TaskDefaults{LogDriver: parseDriver(s.TaskDefaults.LogDriver)},
		EncryptionConfig: &api.EncryptionConfig{AutoLockManagers: s.EncryptionConfig.AutoLockManagers},
	}
	return out, p.err
}
