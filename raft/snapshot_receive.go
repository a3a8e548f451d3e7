package raft

import (
	"context"
	"errors"
	"slices"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/model"
	"skep/raft/seal"
	"skep/raft/snap"
)

// incoming tracks snapshots received from other members. Its lock also serializes
// installing, opening and removing snapshot files.
type incoming struct {
	mu       sync.Mutex
	number   uint64
	active   *IncomingSnapshot // transfer in progress
	complete []*snap.Incoming  // fully received, not yet adopted or discarded
	closed   bool
}

// close aborts the transfer in progress and rejects new ones.
func (i *incoming) close() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.closed = true
	if i.active != nil {
		i.active.discard()
	}
}

// oldKeys reports whether a fully received snapshot uses a key other than current. A
// transfer in progress that does is aborted; the leader will send it again.
func (i *incoming) oldKeys(current seal.Key) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.active != nil && i.active.file.Key() != current {
		i.active.discard()
	}
	return slices.ContainsFunc(i.complete, func(s *snap.Incoming) bool { return s.Key() != current })
}

func (i *incoming) forget(file *snap.Incoming) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.complete = slices.DeleteFunc(i.complete, func(s *snap.Incoming) bool { return s == file })
}

// SnapshotHeader describes a snapshot before its data is transferred.
type SnapshotHeader struct {
	// ID, Members and Removed come from the sender's OutgoingSnapshot.
	ID      string
	Members []*api.RaftMember
	Removed []uint64
}

// IncomingSnapshot streams a snapshot to a temporary file. It has no effect until
// Commit. Its methods are safe for concurrent use, and fail once another transfer has
// replaced it.
type IncomingSnapshot struct {
	node    *Node
	id      string
	message *raftpb.Message // from the latest ReceiveSnapshot call
	meta    snap.Meta
	file    *snap.Incoming
	offset  int64
	ended   bool
}

var errSnapshotAborted = errors.New("snapshot transfer aborted: it failed or was superseded")

// ReceiveSnapshot starts receiving the snapshot of a MsgSnap, or resumes an interrupted
// transfer with the same ID. It aborts any other transfer in progress.
func (n *Node) ReceiveSnapshot(m *raftpb.Message, header SnapshotHeader) (*IncomingSnapshot, error) {
	meta, k := m.GetSnapshot().GetMetadata(), n.published.Load()
	switch from := m.GetFrom(); {
	case slices.Contains(n.members.Load().removed, from):
		n.metrics.refused.Inc()
		return nil, ErrRemoved
	case m.GetType() != raftpb.MsgSnap, meta.GetIndex() == 0, m.GetTo() != n.id, from == n.id, from == 0:
		n.metrics.refused.Inc()
		return nil, model.Errorf(model.Invalid, "raft member %x sent an invalid or misaddressed snapshot", from)
	case m.GetTerm() < k.term:
		return nil, model.Errorf(model.Precondition, "raft member %x sent a snapshot from stale term %d; the current term is %d", from, m.GetTerm(), k.term)
	}
	n.incoming.mu.Lock()
	defer n.incoming.mu.Unlock()
	if n.incoming.closed {
		return nil, model.Errorf(model.Unavailable, "this manager has stopped")
	}
	if prev := n.incoming.active; prev != nil {
		if prev.id == header.ID && prev.meta.Index == meta.GetIndex() && prev.meta.Term == meta.GetTerm() {
			prev.message = m
			return prev, nil
		}
		prev.discard()
	}
	file := snap.Meta{
		Index: meta.GetIndex(), Term: meta.GetTerm(), Conf: raftpb.EnsureConfState(meta.GetConfState()),
		Members: header.Members, Removed: header.Removed, ID: n.id, Owner: n.cfg.NodeID, Received: true,
	}
	n.incoming.number++
	to, err := n.snapshots.Receive(file, n.incoming.number)
	if err != nil {
		return nil, err
	}
	n.incoming.active = &IncomingSnapshot{node: n, id: header.ID, message: m, meta: file, file: to}
	return n.incoming.active, nil
}

// Offset returns the number of bytes received.
func (s *IncomingSnapshot) Offset() int64 {
	s.node.incoming.mu.Lock()
	defer s.node.incoming.mu.Unlock()
	return s.offset
}

// Write appends snapshot data. After an error, the next ReceiveSnapshot starts from the
// beginning.
func (s *IncomingSnapshot) Write(p []byte) (int, error) {
	s.node.incoming.mu.Lock()
	defer s.node.incoming.mu.Unlock()
	if s.ended {
		return 0, errSnapshotAborted
	}
	k, err := s.file.Write(p)
	s.offset += int64(k)
	if err != nil {
		s.end()
	}
	return k, err
}

// Commit syncs the complete snapshot and passes its MsgSnap to raft. It returns once
// raft has accepted the snapshot or ignored it as obsolete.
func (s *IncomingSnapshot) Commit(ctx context.Context) error {
	m, err := s.finish()
	if err != nil {
		return err
	}
	o := &offer{message: m, meta: s.meta, file: s.file, done: make(chan struct{})}
	s.node.events.put(event{offer: o})
	select {
	case <-o.done:
	case <-s.node.done:
		return model.Errorf(model.Unavailable, "this manager has stopped")
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// finish syncs the file and returns the snapshot's MsgSnap.
func (s *IncomingSnapshot) finish() (*raftpb.Message, error) {
	in := &s.node.incoming
	in.mu.Lock()
	defer in.mu.Unlock()
	if s.ended {
		return nil, errSnapshotAborted
	}
	s.end()
	if err := s.file.Finish(); err != nil {
		return nil, err
	}
	in.complete = append(in.complete, s.file)
	return s.message, nil
}

// Abort discards the snapshot.
func (s *IncomingSnapshot) Abort() {
	s.node.incoming.mu.Lock()
	defer s.node.incoming.mu.Unlock()
	s.discard()
}

// discard requires incoming.mu.
func (s *IncomingSnapshot) discard() {
	if !s.ended {
		s.end()
		if err := s.file.Discard(); err != nil {
			s.node.cfg.Log.Error("failed to remove a partial raft snapshot; will retry at the next start", "error", err)
		}
	}
}

func (s *IncomingSnapshot) end() {
	s.ended = true
	if s.node.incoming.active == s {
		s.node.incoming.active = nil
	}
}
