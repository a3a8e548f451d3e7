package manager

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"skep/api"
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
			_ = node.UpdateMember(ctx, &api.RaftMember{RaftId: now.ID, NodeId: m.cfg.Identity.NodeID(), Addr: m.cfg.Addr}) // retried by the loop
		default:
			m.sendAddress(ctx, others)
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

// sendAddress sends this manager's address to the first peer that accepts it.
func (m *Manager) sendAddress(ctx context.Context, others []string) {
	for _, addr := range others {
		_, err := m.requestJoin(ctx, addr)
		if err == nil || ctx.Err() != nil {
			return
		}
		m.cfg.Log.WarnContext(ctx, "failed to publish this manager's address", slog.String("addr", m.cfg.Addr), slog.String("asked", addr), slog.Any("error", err))
	}
}

// addresses returns this member's recorded address and those of its peers, leader first.
// Followers are included because they forward requests if the leader's address is stale.
func addresses(s raft.Status) (self string, others []string) {
	for _, member := range s.Members {
		switch member.GetRaftId() {
		case s.ID:
			self = member.GetAddr()
		case s.Leader:
			others = slices.Insert(others, 0, member.GetAddr())
		default:
			others = append(others, member.GetAddr())
		}
	}
	return self, others
}
