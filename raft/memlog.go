package raft

import (
	"sync"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"skep/raft/wal"
)

// memLog implements etcdraft.Storage. It holds the durable entries after the last
// snapshot, and a few before it.
type memLog struct {
	state raftpb.HardState
	conf  raftpb.ConfState

	mu sync.Mutex
	// base is the entry preceding entries[0].
	base     entryID
	entries  []*raftpb.Entry
	snapshot *raftpb.Snapshot
	// compactTo is the last index that may be dropped.
	compactTo uint64
	// applied is the RawNode's applied index. Later entries must be kept, because the
	// RawNode scans them for membership changes before campaigning.
	applied uint64
	// minSnapshot is the index at which the newest member was added. That member would
	// reject an earlier snapshot.
	minSnapshot uint64
}

type entryID struct{ index, term uint64 }

var _ etcdraft.Storage = (*memLog)(nil)

// newMemLog returns a log from a recovered snapshot, which may be empty, and the
// entries after it.
func newMemLog(snapshot *raftpb.Snapshot, state wal.HardState, entries []*raftpb.Entry) *memLog {
	meta := snapshot.GetMetadata()
	m := &memLog{
		base:     entryID{meta.GetIndex(), meta.GetTerm()},
		entries:  entries,
		snapshot: snapshot,
		applied:  meta.GetIndex(),
	}
	m.conf.Voters = meta.GetConfState().GetVoters()
	m.conf.Learners = meta.GetConfState().GetLearners()
	m.conf.AutoLeave = new(bool)
	m.state.Term, m.state.Vote = &state.Term, &state.Vote
	commit := max(state.Commit, m.base.index) // a snapshot contains only committed entries
	m.state.Commit = &commit
	return m
}

// InitialState implements etcdraft.Storage.
func (m *memLog) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return &m.state, &m.conf, nil
}

// Entries implements etcdraft.Storage.
func (m *memLog) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if lo <= m.base.index {
		return nil, etcdraft.ErrCompacted
	}
	if hi > m.last()+1 {
		return nil, etcdraft.ErrUnavailable
	}
	found := m.entries[lo-m.base.index-1 : hi-m.base.index-1]
	size := uint64(0)
	for i, e := range found {
		if size += entrySize(e); size > maxSize && i > 0 {
			found = found[:i]
			break
		}
	}
	return found[:len(found):len(found)], nil
}

// entrySize returns the approximate encoded size of e.
func entrySize(e *raftpb.Entry) uint64 { return uint64(len(e.GetData())) + 24 }

// Term implements etcdraft.Storage.
func (m *memLog) Term(i uint64) (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case i < m.base.index:
		return 0, etcdraft.ErrCompacted
	case i == m.base.index:
		return m.base.term, nil
	case i > m.last():
		return 0, etcdraft.ErrUnavailable
	}
	return m.entries[i-m.base.index-1].GetTerm(), nil
}

func (m *memLog) last() uint64 { return m.base.index + uint64(len(m.entries)) }

// LastIndex implements etcdraft.Storage.
func (m *memLog) LastIndex() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last(), nil
}

// FirstIndex implements etcdraft.Storage.
func (m *memLog) FirstIndex() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.base.index + 1, nil
}

// Snapshot implements etcdraft.Storage. Data is the snapshot's file name. A snapshot
// that predates the newest member is reported as unavailable.
func (m *memLog) Snapshot() (*raftpb.Snapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index := m.snapshot.GetMetadata().GetIndex(); index == 0 || index < m.minSnapshot {
		return nil, etcdraft.ErrSnapshotTemporarilyUnavailable
	}
	return m.snapshot, nil
}

// snapshotIndex returns the index of the last snapshot, or zero.
func (m *memLog) snapshotIndex() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshot.GetMetadata().GetIndex()
}

// append adds durable entries, replacing any at or after the first one's index. It does
// not modify slices returned by Entries.
func (m *memLog) append(entries []*raftpb.Entry) {
	if len(entries) == 0 {
		return
	}
	entries = packed(entries)
	m.mu.Lock()
	defer m.mu.Unlock()
	at := entries[0].GetIndex() - m.base.index - 1
	if at < uint64(len(m.entries)) {
		m.entries = append(m.entries[:at:at], entries...)
		return
	}
	m.entries = append(m.entries, entries...)
}

// packed copies entries into one allocation. Each would otherwise be five heap objects
// that the GC scans for as long as the entry is retained.
func packed(entries []*raftpb.Entry) []*raftpb.Entry {
	all := make([]struct {
		raftpb.Entry
		index, term uint64
		kind        raftpb.EntryType
	}, len(entries))
	out := make([]*raftpb.Entry, len(entries))
	for i, e := range entries {
		p := &all[i]
		p.index, p.term, p.kind = e.GetIndex(), e.GetTerm(), e.GetType()
		p.Index, p.Term, p.Type, p.Data = &p.index, &p.term, &p.kind, e.GetData()
		out[i] = &p.Entry
	}
	return out
}

func (m *memLog) memberAdded(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.minSnapshot = max(m.minSnapshot, index)
}

// needsSnapshot reports whether the newest member can catch up from neither the log nor
// the current snapshot.
func (m *memLog) needsSnapshot() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.base.index > 0 && m.snapshot.GetMetadata().GetIndex() < m.minSnapshot
}

// restart replaces the log with a received snapshot.
func (m *memLog) restart(snapshot *raftpb.Snapshot) {
	m.mu.Lock()
	defer m.mu.Unlock()
	meta := snapshot.GetMetadata()
	m.snapshot = snapshot
	m.base = entryID{meta.GetIndex(), meta.GetTerm()}
	m.applied = max(m.applied, m.base.index)
	m.entries = nil
}

// compact records a new snapshot and drops the entries it covers. It retains up to keep
// of them, limited to keepBytes, and all entries after m.applied.
func (m *memLog) compact(snapshot *raftpb.Snapshot, keep, keepBytes uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.snapshot = snapshot
	if snapshot.GetMetadata().GetIndex() <= m.base.index {
		return // already compacted to this index
	}
	at := snapshot.GetMetadata().GetIndex() - m.base.index // how many entries it covers
	for size := uint64(0); at > 0 && keep > 0; at, keep = at-1, keep-1 {
		if size += entrySize(m.entries[at-1]); size > keepBytes {
			break
		}
	}
	m.compactTo = max(m.compactTo, m.base.index+at)
	m.drop()
}

// setApplied records the RawNode's applied index.
func (m *memLog) setApplied(index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = max(m.applied, index)
	m.drop()
}

func (m *memLog) drop() {
	to := min(m.compactTo, m.applied)
	if to <= m.base.index {
		return
	}
	at := to - m.base.index
	last := m.entries[at-1]
	m.base = entryID{last.GetIndex(), last.GetTerm()}
	m.entries = append([]*raftpb.Entry(nil), m.entries[at:]...)
}
