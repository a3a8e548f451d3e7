package insight

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/docker/logins"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// maxWaiting limits the pending nodes listed for a root rotation.
const maxWaiting = 20

// facts are the inputs of the health checks.
type facts struct {
	now      time.Time
	managers []*manager
	machines []pair.Machine
	// claims lists the nodes that hold local volumes.
	claims []*skep.VolumeClaim
	// schedules lists the scheduled jobs.
	schedules []*skep.JobSchedule
	// engineDisks describes the disks of the paired engines.
	engineDisks []*skep.EngineDisk
	// absent names the promoted nodes that are not yet raft members.
	absent []string
	// refused lists the nodes that recently asked for a session without being members.
	refused []refusal
	root    *x509.Certificate // nil if it cannot be read
	// rotation is nil unless a root rotation is in progress.
	rotation *skep.RootRotationProgress
	// refusedLogins lists the registry logins that do not work.
	refusedLogins []logins.Refusal
	receivers     []*skep.Receiver
	// snapshot is nil if only the nodes are known.
	snapshot *store.Snapshot
}

// manager combines a raft member with data from its node object.
type manager struct {
	*skep.ManagerHealth
	certificate *x509.Certificate // nil if it cannot be read
}

func (m *manager) name() string { return cmp.Or(m.Hostname, m.NodeId, m.Addr) }

func (m *manager) reachable() bool { return m.Reachability == skep.ManagerHealth_REACHABLE }

func (m *manager) diskFull() bool { return m.DiskError != "" }

// gather collects the facts. A pair counts as one node.
func gather(now time.Time, raft Raft, cluster *api.Cluster, nodes iter.Seq[*api.Node]) facts {
	f := facts{now: now, machines: machinesOf(nodes)}
	f.root, _ = ca.Leaf(cluster.GetRootCa().GetCaCert())
	members := make(map[string]*manager, len(raft.Members))
	for _, m := range raft.Members {
		members[m.NodeID] = &manager{ManagerHealth: memberHealth(raft, m)}
		f.managers = append(f.managers, members[m.NodeID])
	}
	target, _ := ca.Leaf(cluster.GetRootCa().GetRootRotation().GetCaCert())
	if target != nil {
		f.rotation = &skep.RootRotationProgress{RootDigest: ca.HashOf(cluster.GetRootCa().GetRootRotation().GetCaCert())}
	}
	for _, machine := range f.machines {
		n := machine.Swarmd
		if target != nil {
			countRotation(f.rotation, target, machine)
		}
		m, ok := members[n.GetId()]
		switch {
		case ok:
			m.NodeId, m.Hostname = machine.Engine.GetId(), machine.Engine.GetDescription().GetHostname()
			m.Version = cmp.Or(m.Version, n.GetDescription().GetEngine().GetEngineVersion()) // older managers report none
			if m.certificate, _ = ca.Leaf(n.GetCertificate().GetCertificate()); m.certificate != nil {
				m.CertificateExpiresAt = timestamppb.New(m.certificate.NotAfter)
			}
		case n.GetSpec().GetDesiredRole() == api.NodeRole_MANAGER:
			f.absent = append(f.absent, state.NodeName(machine.Engine))
		}
	}
	slices.SortFunc(f.managers, func(x, y *manager) int {
		return cmp.Or(strings.Compare(x.Hostname, y.Hostname), strings.Compare(x.NodeId, y.NodeId), cmp.Compare(x.RaftId, y.RaftId))
	})
	slices.Sort(f.absent)
	if f.rotation != nil {
		slices.SortFunc(f.rotation.Waiting, func(x, y *skep.WaitingNode) int {
			// List blocked nodes first, so that they survive truncation.
			return cmp.Or(strings.Compare(y.Reason, x.Reason), strings.Compare(x.Hostname, y.Hostname), strings.Compare(x.NodeId, y.NodeId))
		})
		f.rotation.Waiting = f.rotation.Waiting[:min(len(f.rotation.Waiting), maxWaiting)]
	}
	return f
}

// memberHealth converts a member's raft status.
func memberHealth(raft Raft, m Member) *skep.ManagerHealth {
	h := &skep.ManagerHealth{
		NodeId: m.NodeID, Addr: m.Addr, RaftId: m.RaftID, Version: m.Version,
		Leader: m.RaftID == raft.Leader, Learner: m.Learner,
		MatchIndex: m.Match, DiskError: m.DiskError,
	}
	switch {
	case h.Leader, m.Reachability == api.RaftMemberStatus_REACHABLE:
		h.Reachability = skep.ManagerHealth_REACHABLE
	case m.Reachability == api.RaftMemberStatus_UNREACHABLE:
		h.Reachability = skep.ManagerHealth_UNREACHABLE
		if !m.UnreachableSince.IsZero() {
			h.UnreachableSince = timestamppb.New(m.UnreachableSince)
		}
	}
	if !h.Leader && raft.Commit > m.Match {
		h.Behind = raft.Commit - m.Match
	}
	return h
}

// countRotation adds n to a rotation's progress. A node has rotated when its certificate's issuer
// has the subject and key of the new root, which also covers the cross-signed intermediate.
func countRotation(progress *skep.RootRotationProgress, target *x509.Certificate, machine pair.Machine) {
	progress.Nodes++
	pending := slices.DeleteFunc(machine.Nodes(), func(n *api.Node) bool {
		info := n.GetDescription().GetTlsInfo()
		return bytes.Equal(info.GetCertIssuerSubject(), target.RawSubject) && bytes.Equal(info.GetCertIssuerPublicKey(), target.RawSubjectPublicKeyInfo)
	})
	if len(pending) == 0 {
		progress.Converged++
		return
	}
	n := pending[0]
	waiting := &skep.WaitingNode{NodeId: machine.Engine.GetId(), Hostname: machine.Engine.GetDescription().GetHostname()}
	switch certificate := n.GetCertificate().GetStatus(); {
	case n.GetStatus().GetState() == api.NodeStatus_DOWN:
		waiting.Reason = "it is down"
	case certificate.GetState() == api.IssuanceStatus_FAILED:
		waiting.Reason = "its certificate was refused: " + cmp.Or(certificate.GetErr(), "no reason given")
	case n.GetStatus().GetState() == api.NodeStatus_DISCONNECTED:
		waiting.Reason = "it is disconnected"
	}
	progress.Waiting = append(progress.Waiting, waiting)
}
