package manager

import (
	"context"
	"io"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/internal/docker/takeover"
	"skep/model"
	"skep/raft"
	"skep/store"
)

const (
	// ticksPerDockerTick converts Docker's one-second ticks to Skep's.
	ticksPerDockerTick = 13
	// mixedHeartbeatTicks limits heartbeats, each of which is an RPC to a Docker manager.
	mixedHeartbeatTicks = 3
)

func (m *Manager) newTakeoverServer() *takeover.Server {
	host := m.cfg.DescribeHost
	if host == nil {
		host = func(context.Context) (*skep.DescribeHostResponse, error) { return &skep.DescribeHostResponse{}, nil }
	}
	return &takeover.Server{
		NodeID: m.cfg.Identity.NodeID(), Store: m.store, Raft: m.raft.Load, Leading: m.Leading,
		Sessions: m.services.dispatcher, Dial: m.cfg.Dial, Host: host, Now: m.cfg.Now, Log: m.cfg.Log,
		Steer: func(dockerWeight int64) {
			m.dockerWeight.Store(dockerWeight)
			m.services.dispatcher.RefreshPeers()
		},
	}
}

// Mixed reports whether a takeover or a revert is in progress, which is so exactly while the swarm
// has Docker managers. It is takeover.Mixed of the local state, kept up to date by followTuning.
func (m *Manager) Mixed() bool { return m.mixed.Load() }

// admitsEngines reports whether a Docker Engine with the manager role may join raft.
func (m *Manager) admitsEngines() bool { return m.Mixed() && !m.takeover.Demoting() }

// weightOf returns the selection weight that agents get for a manager.
func (m *Manager) weightOf(nodeID string) int64 {
	if weight := m.dockerWeight.Load(); weight != 0 {
		if n, _ := m.store.Read().Nodes.Get(nodeID); takeover.IsDockerManager(n) {
			return weight
		}
	}
	return managerWeight
}

// mixedTuning adapts t to Docker managers, which count the same ticks in seconds.
func mixedTuning(t raft.Tuning) raft.Tuning {
	t.Group, t.HeartbeatTicks = raft.Mixed, mixedHeartbeatTicks
	t.ElectionTicks = max(t.ElectionTicks, model.ElectionTicks) * ticksPerDockerTick
	return t
}

// compareState passes a state to the divergence check, unless the swarm has Docker
// managers: replicas that started from different Docker snapshots encode objects differently.
func (m *Manager) compareState(index uint64, state func() *store.Snapshot) {
	// Mixed lags while the log is replayed, so it only saves other managers the look at the state.
	possible := m.cfg.Takeover || m.Mixed()
	if possible && takeover.Mixed(state()) {
		return
	}
	m.divergence.capture(index, state)
}

func (m *Manager) receiveDockerSnapshot(ctx context.Context, message *raftpb.Message) error {
	node := m.raft.Load()
	if node == nil {
		return errNoLog()
	}
	return takeover.ReceiveSnapshot(ctx, node, &api.RaftMember{RaftId: node.ID(), NodeId: m.cfg.Identity.NodeID(), Addr: m.cfg.Addr}, message)
}

func (m *Manager) openDockerSnapshot(index uint64) (io.ReadCloser, error) {
	return takeover.OpenSnapshot(m.raft.Load(), index)
}

// checkJoin returns an error if this manager must not call Join on conn.
func (m *Manager) checkJoin(ctx context.Context, conn grpc.ClientConnInterface) error {
	if !m.cfg.Takeover {
		return requireSkepManager(ctx, conn)
	}
	return refuseIfDemoted(ctx, conn, m.cfg.Dial, m.cfg.Identity.NodeID())
}

// refuseIfDemoted returns an error unless the node is meant to be a manager. A Docker leader admits any manager
// certificate, even that of a node it just demoted, and then keeps a voter that never answers.
func refuseIfDemoted(ctx context.Context, conn grpc.ClientConnInterface, dial func(addr string) (*grpc.ClientConn, error), nodeID string) error {
	// A Docker manager answers from its own store, which on a follower may not have the demotion yet.
	isDocker := status.Code(requireSkepManager(ctx, conn)) == codes.FailedPrecondition
	if isDocker {
		leader, err := findLeader(ctx, conn)
		if err != nil {
			return err
		}
		if leader.GetId() != nodeID {
			leaderConn, err := dial(leader.GetManagerStatus().GetAddr())
			if err != nil {
				return err
			}
			defer func() { _ = leaderConn.Close() }()
			conn = leaderConn
		}
	}
	r, err := api.NewControlClient(conn).GetNode(ctx, &api.GetNodeRequest{NodeId: nodeID})
	if err == nil && r.GetNode().GetSpec().GetDesiredRole() != api.NodeRole_MANAGER {
		return status.Error(codes.PermissionDenied, "this node was demoted")
	}
	return err
}

// findLeader returns the node that the manager at conn follows.
func findLeader(ctx context.Context, conn grpc.ClientConnInterface) (*api.Node, error) {
	managers := &api.ListNodesRequest_Filters{Roles: []api.NodeRole{api.NodeRole_MANAGER}}
	r, err := api.NewControlClient(conn).ListNodes(ctx, &api.ListNodesRequest{Filters: managers})
	if err != nil {
		return nil, err
	}
	for _, n := range r.GetNodes() {
		if n.GetManagerStatus().GetLeader() {
			return n, nil
		}
	}
	return nil, status.Error(codes.Unavailable, "the swarm has no leader")
}
