package raft

import (
	"errors"
	"fmt"
	"io"

	"go.etcd.io/raft/v3/raftpb"

	"skep/api"
	"skep/raft/snap"
)

// OutgoingSnapshot is a snapshot opened for sending. The caller must close State.
type OutgoingSnapshot struct {
	// ID identifies the content: equal IDs mean equal bytes.
	ID string
	// Meta is the snapshot's index, term and configuration.
	Meta *raftpb.SnapshotMetadata
	// Members and Removed are the membership at that index.
	Members []*api.RaftMember
	Removed []uint64
	// State is the serialized state machine. It stays readable after the file is removed.
	State io.ReadSeekCloser
}

// OpenSnapshot opens the newest snapshot, which must be at index or later. The first
// argument, the receiver's ID, is unused.
func (n *Node) OpenSnapshot(_, index uint64) (*OutgoingSnapshot, error) {
	n.incoming.mu.Lock() // keeps the file from being removed before it is open
	defer n.incoming.mu.Unlock()
	newest := n.mem.snapshotIndex()
	if newest == 0 || newest < index {
		return nil, fmt.Errorf("the newest raft snapshot is at index %d, need at least %d", newest, index)
	}
	r, err := n.snapshots.Open(newest)
	if err != nil {
		return nil, err
	}
	return &OutgoingSnapshot{
		ID:      fmt.Sprintf("%x-%x-%x", n.id, r.Meta.Term, r.Meta.Index),
		Meta:    &raftpb.SnapshotMetadata{Index: &r.Meta.Index, Term: &r.Meta.Term, ConfState: r.Meta.Conf},
		Members: r.Meta.Members, Removed: r.Meta.Removed,
		State: &seekable{Reader: r},
	}, nil
}

// seekable seeks forward by reading and backward by rewinding.
type seekable struct {
	offset int64
	*snap.Reader
}

func (s *seekable) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	s.offset += int64(n)
	return n, err
}

// Seek implements io.Seeker for io.SeekStart only.
func (s *seekable) Seek(offset int64, whence int) (int64, error) {
	if whence != io.SeekStart || offset < 0 {
		return s.offset, errors.New("raft snapshot: Seek requires io.SeekStart and a non-negative offset")
	}
	if offset < s.offset {
		if err := s.Rewind(); err != nil {
			return s.offset, err
		}
		s.offset = 0
	}
	skipped, err := io.CopyN(io.Discard, s.Reader, offset-s.offset)
	if s.offset += skipped; err != nil {
		return s.offset, fmt.Errorf("seek in a raft snapshot: %w", err)
	}
	return s.offset, nil
}
