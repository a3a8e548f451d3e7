package manager

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"skep/api"
	"skep/model"
	"skep/rpc"
)

// leadership implements rpc.Leadership.
type leadership struct{ m *Manager }

// Leader returns the current leader. This manager counts as leader only once its leader
// components are running.
func (l leadership) Leader() (rpc.LeaderInfo, <-chan struct{}) { return l.m.leader.get() }

// ReadBarrier waits until the store has applied raft's read index and the swarm is initialized.
func (l leadership) ReadBarrier(ctx context.Context) error {
	node := l.m.raft.Load()
	if node == nil {
		return errNoLog()
	}
	index, err := node.ReadIndex(ctx)
	if err != nil {
		return err
	}
	if _, err := l.m.store.ReadAt(ctx, index); err != nil || l.m.Initialized() {
		return err
	}
	return l.m.AwaitServing(ctx)
}

// Connect returns the connection to the leader that forwarded requests share.
func (l leadership) Connect(leader rpc.LeaderInfo) (grpc.ClientConnInterface, error) {
	return l.m.conns.get(leader.Addr)
}

func (l leadership) Joined() bool { return l.m.Joined() }

// Absence explains why there is no leader, or returns "" if the reason is unknown.
func (l leadership) Absence() string {
	node := l.m.raft.Load()
	if node == nil {
		return l.m.NotReadyReason()
	}
	if err := node.Full(); err != nil {
		return err.Error()
	}
	if why := l.m.cfg.Refused(); why != "" {
		return "the other managers reject this one: " + why
	}
	if failure, _ := l.m.failure.get(); failure != "" {
		return failure
	}
	var unreachable []string
	status := node.Status()
	for _, member := range status.Members {
		if member.GetStatus().GetReachability() == api.RaftMemberStatus_UNREACHABLE {
			unreachable = append(unreachable, fmt.Sprintf("%s at %s", l.m.nameOf(member.GetNodeId()), member.GetAddr()))
		}
	}
	if len(unreachable) == 0 {
		return ""
	}
	slices.Sort(unreachable)
	why := fmt.Sprintf("of %d managers this one cannot reach %s: start them, or restore the network between them",
		len(status.Members), strings.Join(unreachable, ", "))
	if l.m.cfg.Unforced != "" {
		why += "; " + l.m.cfg.Unforced
	}
	return why
}

// nameOf returns a node's hostname, falling back to its ID.
func (m *Manager) nameOf(id string) string {
	if n, ok := m.store.Read().Nodes.Get(id); ok && n.GetDescription().GetHostname() != "" {
		return n.GetDescription().GetHostname()
	}
	return "node " + id
}

func errNoLog() error {
	return model.Errorf(model.Unavailable, "this manager is still joining and has no raft log yet")
}

// watchLeader keeps m.leader current and retires connections to former members until ctx is done.
func (m *Manager) watchLeader(ctx context.Context) {
	node := m.raft.Load()
	for ctx.Err() == nil {
		changed := node.Changed()
		serving, served := m.serving.get()
		m.leader.set(m.leaderNow(serving))
		members := map[string]bool{}
		for _, member := range node.Status().Members {
			members[member.GetAddr()] = true
		}
		m.conns.retain(members)
		select {
		case <-changed:
		case <-served:
		case <-ctx.Done():
		}
	}
	m.leader.set(rpc.LeaderInfo{})
}

func (m *Manager) leaderNow(serving bool) rpc.LeaderInfo {
	if serving {
		return rpc.LeaderInfo{Self: true, NodeID: m.cfg.Identity.NodeID(), Addr: m.cfg.Addr}
	}
	status := m.raft.Load().Status()
	if status.Leader == 0 || status.Leader == status.ID {
		return rpc.LeaderInfo{}
	}
	for _, member := range status.Members {
		if member.GetRaftId() == status.Leader {
			return rpc.LeaderInfo{NodeID: member.GetNodeId(), Addr: member.GetAddr()}
		}
	}
	return rpc.LeaderInfo{}
}
