package healthreport

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/backup/coverage"
	"skep/internal/health/problem"
	"skep/internal/images/logins"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
)

// Facts are the inputs of the report. The checks of a fact that is left out find nothing.
type Facts struct {
	Now time.Time
	// Members are the raft members as the leader sees them, under the node IDs of their swarmds.
	Members      []*skep.ManagerHealth
	Term, Commit uint64
	Cluster      *api.Cluster
	Nodes        []*api.Node
	// Snapshot supplies the services, users and other stored objects.
	Snapshot *store.Snapshot

	// PredictsLosses adds what the loss of each machine would cost, which no notification needs.
	PredictsLosses bool
	// Stack, if set, gives each problem its relation to that stack. It needs a Snapshot.
	Stack string

	// EngineDisks describes the disks of the paired engines.
	EngineDisks []*skep.EngineDisk
	// Absences holds, by node ID, when nodes have recently been down.
	Absences map[string]problem.FlapHistory
	// Refused lists the nodes that recently asked for a session without being members.
	Refused []RefusedNode
	// RefusedLogins lists the registry logins that do not work.
	RefusedLogins []logins.Refusal
	Receivers     []*skep.Receiver
	// LostImages lists the shipped images of services that no reachable manager has. ImageCopyFailures says, by
	// address, why managers lack others.
	LostImages        []string
	ImageCopyFailures map[string]string
}

// check holds what the checks derive from the facts, and accumulates the report.
type check struct {
	Facts
	managers []*manager
	// machines are sorted by name. listed holds the node that stands for each, and byID is keyed by its ID.
	machines []pair.Machine
	listed   []*api.Node
	byID     map[string]pair.Machine
	// present is the number of reachable voters whose disk is not full.
	present uint32
	// localData needs a Snapshot.
	localData func() []*coverage.Item
	// scope is nil unless the facts name a stack.
	scope *stackScope

	response *skep.ClusterHealthResponse
	outages  []outage
}

// manager combines a raft member with data from its node object.
type manager struct {
	*skep.ManagerHealth
	certificate *x509.Certificate // nil if it cannot be read
}

func (m *manager) name() string { return cmp.Or(m.Hostname, m.NodeId, m.Addr) }

func (m *manager) reachable() bool { return m.Reachability == skep.ManagerHealth_REACHABLE }

func (m *manager) diskFull() bool { return m.DiskError != "" }

// newCheck starts a report with everything but the problems and conclusions. A pair counts as one node.
func newCheck(f Facts) *check {
	h := &check{Facts: f, machines: machinesOf(f.Nodes), byID: map[string]pair.Machine{}}
	h.localData = sync.OnceValue(func() []*coverage.Item { return coverage.Items(f.Snapshot) })
	if f.Stack != "" {
		h.scope = newStackScope(f.Snapshot, f.Stack)
	}
	for _, m := range h.machines {
		h.listed, h.byID[m.Engine.GetId()] = append(h.listed, m.Engine), m
	}
	r := &skep.ClusterHealthResponse{
		Term: f.Term, CommitIndex: f.Commit,
		Autolock:     f.Cluster.GetSpec().GetEncryptionConfig().GetAutoLockManagers(),
		RootDigest:   f.Cluster.GetRootCa().GetCaCertHash(),
		RootRotation: rotationProgress(f.Cluster, h.machines),
	}
	h.managers, h.response = managersOf(f.Members, h.machines), r
	for _, m := range h.managers {
		r.Managers = append(r.Managers, m.ManagerHealth)
		if m.Leader {
			r.LeaderNodeId = m.NodeId
		}
		if !m.Learner {
			r.Voters++
			if m.reachable() && !m.diskFull() {
				h.present++
			}
		}
	}
	r.Quorum = r.Voters/2 + 1
	r.CanLose = max(h.present, r.Quorum) - r.Quorum
	return h
}

// node returns the node that runs the tasks of the machine with the given ID, or nil.
func (h *check) node(id string) *api.Node { return h.byID[id].Engine }

// managersOf completes the members from their machines, and orders them by name.
func managersOf(members []*skep.ManagerHealth, machines []pair.Machine) []*manager {
	var managers []*manager
	for _, member := range members {
		m := &manager{ManagerHealth: proto.CloneOf(member)}
		managers = append(managers, m)
		i := slices.IndexFunc(machines, func(machine pair.Machine) bool { return machine.Swarmd.GetId() == m.NodeId })
		if i < 0 {
			continue
		}
		engine, swarmd := machines[i].Engine, machines[i].Swarmd
		m.NodeId, m.Hostname = engine.GetId(), engine.GetDescription().GetHostname()
		m.Version = cmp.Or(m.Version, swarmd.GetDescription().GetEngine().GetEngineVersion()) // if the leader has not heard from it
		if m.certificate, _ = ca.Leaf(swarmd.GetCertificate().GetCertificate()); m.certificate != nil {
			m.CertificateExpiresAt = timestamppb.New(m.certificate.NotAfter)
		}
	}
	slices.SortFunc(managers, func(x, y *manager) int {
		return cmp.Or(strings.Compare(x.Hostname, y.Hostname), strings.Compare(x.NodeId, y.NodeId), cmp.Compare(x.RaftId, y.RaftId))
	})
	return managers
}

// machinesOf groups nodes into machines, ordered by name.
func machinesOf(all []*api.Node) []pair.Machine {
	byID := make(map[string]*api.Node, len(all))
	for _, n := range all {
		byID[n.GetId()] = n
	}
	lookup := func(id string) (*api.Node, bool) { return byID[id], byID[id] != nil }
	machines := slices.Collect(pair.Machines(lookup, slices.Values(all)))
	slices.SortStableFunc(machines, func(a, b pair.Machine) int {
		return strings.Compare(state.NodeName(a.Engine), state.NodeName(b.Engine))
	})
	return machines
}
