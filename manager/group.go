package manager

import (
	"context"
	"slices"

	"skep/api"
	"skep/manager/raftserver"
	"skep/manager/rotator"
	"skep/raft"
)

// group exposes raft membership to the components that change it. It is empty until this manager
// has joined.
type group struct{ m *Manager }

var (
	_ rotator.Raft     = group{}
	_ raftserver.Group = group{}
)

func (g group) status() raft.Status {
	if node := g.m.raft.Load(); node != nil {
		return node.Status()
	}
	return raft.Status{}
}

// ID returns this manager's raft ID.
func (g group) ID() uint64 { return g.status().ID }

// Members returns all members and their status.
func (g group) Members() []*api.RaftMember { return g.status().Members }

// Learners returns the raft IDs of non-voting members.
func (g group) Learners() []uint64 { return g.status().Learners }

// Removed returns the raft IDs of former members.
func (g group) Removed() []uint64 { return g.status().Removed }

// roster returns the members that take part in the divergence check.
func (g group) roster() roster {
	status := g.status()
	j := roster{learners: status.Learners, leader: status.Leader}
	for _, member := range status.Members {
		if id := member.GetRaftId(); !slices.Contains(j.learners, id) {
			j.voters = append(j.voters, id)
		}
	}
	return j
}

// Changed returns a channel that is closed when the raft status may have changed.
func (g group) Changed() <-chan struct{} {
	if node := g.m.raft.Load(); node != nil {
		return node.Changed()
	}
	return nil
}

// AddMember adds a member.
func (g group) AddMember(ctx context.Context, member *api.RaftMember) error {
	return g.do(func(n *raft.Node) error { return n.AddMember(ctx, member) })
}

// UpdateMember changes a member's address.
func (g group) UpdateMember(ctx context.Context, member *api.RaftMember) error {
	return g.do(func(n *raft.Node) error { return n.UpdateMember(ctx, member) })
}

// RemoveMember removes a member permanently.
func (g group) RemoveMember(ctx context.Context, id uint64) error {
	if err := g.m.services.images.CheckRemoval(ctx, id); err != nil {
		return err
	}
	return g.do(func(n *raft.Node) error { return n.RemoveMember(ctx, id) })
}

// TransferLeadership transfers leadership to another member.
func (g group) TransferLeadership(ctx context.Context, to uint64) error {
	return g.do(func(n *raft.Node) error { return n.TransferLeadership(ctx, to) })
}

func (g group) do(f func(*raft.Node) error) error {
	if node := g.m.raft.Load(); node != nil {
		return f(node)
	}
	return errNoLog()
}

// Members returns the managers as this one knows them, even without a leader.
func (m *Manager) Members() []*api.RaftMember { return group{m}.Members() }

// Alone reports whether this is the only manager.
func (m *Manager) Alone() bool { return len(m.Members()) < 2 }
