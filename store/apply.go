package store

import (
	"bytes"
	"fmt"
	"slices"

	"skep/api"
	"skep/model"
)

// Entry is a committed entry of the log.
type Entry struct {
	Index, Term uint64
	Data        []byte
}

// Apply applies committed entries. An error is fatal, because this manager's state
// would diverge. Entries become visible in batches, and a large backlog is decoded in
// parallel.
func (s *Store) Apply(entries ...Entry) error {
	if !s.mayHaveProposed() {
		return s.applyMany(entries)
	}
	var p parser
	for len(entries) > 0 {
		if own := s.applyOwn(entries); own > 0 {
			entries = entries[own:]
			continue
		}
		if err := s.applyBatch(p.decodeEntries(entries[:1])); err != nil {
			return err
		}
		entries = entries[1:]
	}
	return nil
}

// mayHaveProposed reports whether entries could match transactions in flight.
func (s *Store) mayHaveProposed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leading || len(s.inFlight) > 0
}

// applyBytes is the size of a batch of entries that become visible together.
const applyBytes = 128 << 10

// applyMany decodes and applies entries that are not in flight on this manager.
func (s *Store) applyMany(entries []Entry) error {
	var all [][]Entry
	for size, from, i := 0, 0, 0; i < len(entries); i++ {
		if size += len(entries[i].Data); size >= applyBytes || i == len(entries)-1 {
			all = append(all, entries[from:i+1])
			size, from = 0, i+1
		}
	}
	decode := func(some []Entry) batch { return new(parser).decodeEntries(some) }
	if len(all) == 1 {
		return s.applyBatch(decode(all[0]))
	}
	for b := range parallelMap(slices.Values(all), decode) {
		if err := s.applyBatch(b); err != nil {
			return err
		}
	}
	return nil
}

// batch is a group of entries and their decoded actions.
type batch struct {
	entries []Entry
	actions [][]decoded
	err     error
}

func (d *parser) decodeEntries(entries []Entry) batch {
	b := batch{entries: entries, actions: make([][]decoded, len(entries))}
	for i, e := range entries {
		if b.actions[i], b.err = d.decodeEntry(e.Data); b.err != nil {
			b.err = entryError(e, b.err)
			break
		}
	}
	return b
}

func entryError(e Entry, err error) error {
	return fmt.Errorf("apply entry %d of term %d: %w", e.Index, e.Term, err)
}

// applyBatch applies a batch atomically.
func (s *Store) applyBatch(b batch) error {
	if b.err != nil {
		return b.err
	}
	for i := range b.actions {
		for n := range b.actions[i] {
			if err := s.decoder.complete(&b.actions[i][n]); err != nil {
				return entryError(b.entries[i], fmt.Errorf("action %d: %w", n+1, err))
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.committedHead().begin()
	commits := make([]Commit, len(b.entries))
	for i, e := range b.entries {
		commits[i] = Commit{Index: e.Index, Changes: next.applyActions(b.actions[i])}
		s.frozen.record(commits[i].Changes)
		if commits[i].Version = versionOf(commits[i].Changes); commits[i].Version == 0 {
			commits[i].Version = e.Index
		}
		next.version = max(next.version, commits[i].Version)
	}
	next.seal()
	s.committed.Store(next)
	for i, e := range b.entries {
		s.publish(commits[i], len(e.Data))
		s.resolveInDoubt(e.Term, e.Data)
	}
	if len(s.inFlight) > 0 {
		s.rebase()
		return nil
	}
	s.head.set(next)
	for _, c := range commits {
		s.notifyObservers(c.Changes, nil)
	}
	return nil
}

// applyActions applies one entry's actions and returns the changes.
func (s *Snapshot) applyActions(actions []decoded) []Change {
	changes := make([]Change, 0, len(actions))
	for _, a := range actions {
		write := Change{Kind: a.kind, Old: a.object}
		if a.action != api.StoreActionKind_STORE_ACTION_REMOVE {
			s.share(s.table(a.kind).get(a.object.GetId()), a)
			write = Change{Kind: a.kind, New: a.object}
		}
		changes = s.applyWrites(changes, write)
	}
	return changes
}

// applyOwn commits the leading entries that match transactions in flight, up to
// applyBytes, and returns their number. It reuses the state those transactions computed
// and decodes nothing. It takes the lock once for the whole batch, because it contends
// with every writer.
func (s *Store) applyOwn(entries []Entry) (own int) {
	s.mu.Lock()
	s.skipTo(entries[0])
	size := 0
	for own < min(len(entries), s.gathered) && sameEntry(s.inFlight[own].data, entries[own].Data) {
		p := s.inFlight[own]
		own++
		if size += len(p.data); size >= applyBytes {
			break
		}
	}
	txs := slices.Clone(s.inFlight[:own])
	s.commitOwn(txs, entries)
	s.mu.Unlock()
	for _, p := range txs {
		p.finish(nil)
	}
	return own
}

// commitOwn commits a prefix of s.inFlight, given the matching entries.
func (s *Store) commitOwn(txs []*Pending, entries []Entry) {
	if len(txs) == 0 {
		return
	}
	clear(s.inFlight[:len(txs)])
	s.inFlight = s.inFlight[len(txs):]
	s.gathered -= len(txs)
	last := txs[len(txs)-1]
	s.committed.Store(last.head) // may be nil; see committedHead
	s.committedVersion = last.version
	for i, p := range txs {
		s.release(p)
		s.metrics.observeCommit(p.proposedAt)
		s.publish(Commit{Version: p.version, Index: entries[i].Index, Changes: p.changes}, len(p.data))
	}
	s.head.bytes = min(s.head.bytes, s.bytes)
}

// skipTo moves the transaction that matches e, if any, to the front of s.inFlight and
// rebases the others on it.
func (s *Store) skipTo(e Entry) {
	i := slices.IndexFunc(s.inFlight[:s.gathered], func(p *Pending) bool { return sameEntry(p.data, e.Data) })
	if i <= 0 {
		return
	}
	s.committedHead()
	p := s.inFlight[i]
	copy(s.inFlight[1:], s.inFlight[:i])
	s.inFlight[0] = p
	s.rebase()
}

// sameEntry compares whole entries, because another manager could have used the same
// request ID.
func sameEntry(a, b []byte) bool {
	return len(a) == len(b) && (&a[0] == &b[0] || bytes.Equal(a, b))
}

// Applied reports the index and term of the last applied log entry, including entries
// that were not passed to Apply.
func (s *Store) Applied(index, term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term > s.leaderTerm {
		s.failInDoubt(model.Unavailable, "nothing was written: leadership was lost; try again")
	}
	s.setApplied(index)
	s.feed.setApplied(index)
}

// publish notifies readers, metrics and subscribers of a commit.
func (s *Store) publish(c Commit, size int) {
	s.setApplied(c.Index)
	s.metrics.committed(c.Changes)
	s.feed.publish(c, size)
}

// release returns p's bytes to the in-flight budget.
func (s *Store) release(p *Pending) {
	s.bytes -= len(p.data)
	if s.bytes < s.cfg.InFlightBytes {
		s.writers.wakeNext()
	}
}

// rebase rebuilds the proposed head from the committed head and the transactions in
// flight. Writes are unconditional, so every manager will reach the same state.
func (s *Store) rebase() {
	head := s.committedHead()
	s.lastVersion = head.version
	for _, p := range s.inFlight {
		head = head.begin()
		p.changes = head.applyWrites(nil, p.changes...)
		head.seal()
		head.version = p.version
		p.head = head
		s.lastVersion = max(s.lastVersion, p.version)
	}
	s.head.set(head)
	s.resetAll()
}

// applyWrites applies writes unconditionally and appends the resulting changes.
func (s *Snapshot) applyWrites(changes []Change, writes ...Change) []Change {
	for _, w := range writes {
		old := s.table(w.Kind).get(w.ID())
		if old == nil && w.New == nil {
			continue
		}
		s.replace(w.Kind, old, w.New)
		changes = append(changes, Change{w.Kind, old, w.New})
	}
	return changes
}

// versionOf returns the highest version that written objects carry, or zero.
func versionOf(changes []Change) (v uint64) {
	for _, c := range changes {
		if c.New != nil {
			v = max(v, c.New.GetMeta().GetVersion().GetIndex())
		}
	}
	return v
}
