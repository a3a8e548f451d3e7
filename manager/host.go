package manager

import (
	"context"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api/skep"
	"skep/manager/raftserver"
	"skep/raft"
	"skep/raft/transport"
)

// host adapts a raft node to the transport and the raft server.
type host struct{ *raft.Node }

var (
	_ transport.Host    = host{}
	_ raftserver.Member = lazyMember{}
)

// OpenSnapshot opens a snapshot to send.
func (h host) OpenSnapshot(to, index uint64) (*transport.Outgoing, error) {
	s, err := h.Node.OpenSnapshot(to, index)
	if err != nil {
		return nil, err
	}
	return &transport.Outgoing{ID: s.ID, Meta: s.Meta, Members: s.Members, Removed: s.Removed, State: s.State}, nil
}

// ReceiveSnapshot starts or resumes receiving a snapshot.
func (h host) ReceiveSnapshot(m *raftpb.Message, header transport.Header) (raftserver.Incoming, error) {
	s, err := h.Node.ReceiveSnapshot(m, raft.SnapshotHeader{ID: header.ID, Members: header.Members, Removed: header.Removed})
	if err != nil {
		return nil, err
	}
	return incoming{s}, nil
}

// incoming adapts raft.IncomingSnapshot to raftserver.Incoming.
type incoming struct{ *raft.IncomingSnapshot }

// Offset returns the number of bytes already received.
func (i incoming) Offset() uint64 { return uint64(i.IncomingSnapshot.Offset()) } //nolint:gosec // never negative

// Close does nothing: raft keeps partial data until a different snapshot arrives.
func (incoming) Close() error { return nil }

// lazyMember delegates to the raft node, which exists only after this manager has joined.
type lazyMember struct{ m *Manager }

func (l lazyMember) node() (host, error) {
	if node := l.m.raft.Load(); node != nil {
		return host{node}, nil
	}
	return host{}, errNoLog()
}

// ID returns the raft ID, or 0 before joining.
func (l lazyMember) ID() uint64 {
	h, err := l.node()
	if err != nil {
		return 0
	}
	return h.ID()
}

// Step implements raftserver.Member.
func (l lazyMember) Step(ctx context.Context, m *raftpb.Message) error {
	h, err := l.node()
	if err != nil {
		return err
	}
	return h.Step(ctx, m)
}

// Meet implements raftserver.Member.
func (l lazyMember) Meet(id uint64, nodeID string) { l.m.transport.Meet(id, nodeID) }

// ReportReachable implements raftserver.Member.
func (l lazyMember) ReportReachable(id uint64) {
	if h, err := l.node(); err == nil {
		h.ReportReachable(id)
	}
}

// Had implements raftserver.Member.
func (l lazyMember) Had() []*skep.Had {
	h, err := l.node()
	if err != nil {
		return nil
	}
	return h.Had()
}

// Told implements raftserver.Member.
func (l lazyMember) Told(id uint64, had []*skep.Had) {
	if h, err := l.node(); err == nil {
		h.Told(id, had)
	}
}

// ReceiveSnapshot implements raftserver.Member.
func (l lazyMember) ReceiveSnapshot(m *raftpb.Message, header transport.Header) (raftserver.Incoming, error) {
	h, err := l.node()
	if err != nil {
		return nil, err
	}
	return h.ReceiveSnapshot(m, header)
}
