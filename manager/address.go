package manager

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/ca"
	"skep/manager/raftserver"
	"skep/raft"
)

// publishAddress keeps this manager's address in the raft membership current until ctx is done.
//
// Peers usually learn a new address from the transport's hello, but they ignore it while the old
// address still responds. Calling Join lets the leader tell a duplicate of a running manager
// about the conflict. A manager that has no leader for a while also republishes, in case a
// duplicate has replaced its address.
func (m *Manager) publishAddress(ctx context.Context) {
	node := m.raft.Load()
	for leaderless := false; ctx.Err() == nil; {
		changed := node.Changed()
		now := node.Status()
		self, others := addresses(now)
		switch known := self == m.cfg.Addr; {
		case self == "", known && !leaderless:
		case !known && now.Leader == now.ID:
			m.recordOwnAddress(ctx, node, self)
		default:
			m.sendAddress(ctx, others, !known)
		}
		var retry <-chan time.Time
		if self != m.cfg.Addr || now.Leader == 0 {
			retry = time.After(maxRetryDelay)
		}
		select {
		case <-changed:
			leaderless = false
		case <-retry:
			leaderless = now.Leader == 0
		case <-ctx.Done():
		}
	}
}

// recordOwnAddress records the address of the leader, unless it is wrong and the recorded one still works. A leader that
// can reach itself at neither may be behind a router, and its peers need the new address to forward requests. So may a
// single manager, which has no quorum to lose, and no successor that would correct the record.
func (m *Manager) recordOwnAddress(ctx context.Context, node *raft.Node, recorded string) {
	if !m.Alone() && !m.answersAt(ctx, m.cfg.Addr) && m.answersAt(ctx, recorded) {
		m.cfg.Log.WarnContext(ctx, "failed to publish this manager's address", slog.String("addr", m.cfg.Addr),
			slog.String("error", "it does not lead to this manager: set --advertise-remote-api to a reachable address"))
		return
	}
	_ = node.UpdateMember(ctx, &api.RaftMember{RaftId: node.ID(), NodeId: m.cfg.Identity.NodeID(), Addr: m.cfg.Addr}) // the caller retries
}

// answersAt reports whether this manager can reach itself at an address.
func (m *Manager) answersAt(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, maxRetryDelay)
	defer cancel()
	conn, err := m.cfg.Dial(addr)
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	var remote peer.Peer
	_, err = api.NewHealthClient(conn).Check(ctx, &api.HealthCheckRequest{Service: raftserver.PartRaft}, grpc.Peer(&remote))
	answered, _ := remote.AuthInfo.(ca.Peer)
	return err == nil && answered.NodeID == m.cfg.Identity.NodeID()
}

// sendAddress sends this manager's address to the first peer that accepts it. Unless the
// address has moved, an unavailable peer is expected, and the transport has already logged it.
func (m *Manager) sendAddress(ctx context.Context, others []*api.RaftMember, moved bool) {
	for _, other := range others {
		_, err := m.requestJoin(ctx, other.GetAddr())
		if err == nil || ctx.Err() != nil {
			return
		}
		if moved || status.Code(err) != codes.Unavailable {
			m.cfg.Log.WarnContext(ctx, "failed to publish this manager's address to a peer",
				slog.String("addr", m.cfg.Addr), slog.String("node.id", other.GetNodeId()), slog.Any("error", err))
		}
	}
}

// addresses returns this member's recorded address and its peers, leader first.
// Followers are included because they forward requests if the leader's address is stale.
func addresses(s raft.Status) (self string, others []*api.RaftMember) {
	for _, member := range s.Members {
		switch member.GetRaftId() {
		case s.ID:
			self = member.GetAddr()
		case s.Leader:
			others = slices.Insert(others, 0, member)
		default:
			others = append(others, member)
		}
	}
	return self, others
}
