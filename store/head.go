package store

import "slices"

// sharedBytes bounds the size of the in-flight transactions that share a working copy.
const sharedBytes = 64 << 10

// head is the proposed head. Consecutive transactions modify one working copy in place
// until a reader needs an immutable snapshot. This avoids copying trie paths for every
// small write. It is guarded by the store's lock.
type head struct {
	state *Snapshot
	// mutable is set while state is an unsealed working copy.
	mutable bool
	bytes   int // size of the in-flight transactions that wrote to state
}

// set replaces the head with an immutable snapshot.
func (h *head) set(s *Snapshot) { *h = head{state: s} }

// open returns the head for a transaction to write to.
func (h *head) open() *Snapshot {
	if !h.mutable {
		h.mutable, h.state = true, h.state.begin()
	}
	return h.state
}

// chargeHead counts the newest transaction against sharedBytes.
func (s *Store) chargeHead(p *Pending) {
	if s.head.bytes += len(p.data); s.head.bytes >= sharedBytes {
		s.proposedHead()
	}
}

// proposedHead seals the working copy and returns it.
func (s *Store) proposedHead() *Snapshot {
	if s.head.mutable {
		s.head.state.seal()
		if n := len(s.inFlight); n > 0 {
			s.inFlight[n-1].head = s.head.state
		}
		s.head.set(s.head.state)
	}
	return s.head.state
}

// committedHead returns the committed head, computing it on demand. It takes the first
// sealed state in flight and undoes the uncommitted writes in it. It must be called
// before s.inFlight is dropped or reordered.
func (s *Store) committedHead() *Snapshot {
	if state := s.committed.Load(); state != nil {
		return state
	}
	state := s.proposedHead()
	if i := slices.IndexFunc(s.inFlight, func(p *Pending) bool { return p.head != nil }); i >= 0 {
		state = s.inFlight[i].head.begin()
		for _, p := range slices.Backward(s.inFlight[:i+1]) {
			state.undo(p.changes)
		}
		state.seal()
		state.version = s.committedVersion
	}
	s.committed.Store(state)
	return state
}

// undo reverts the most recent writes. If two objects share a name, which only another
// leader's entries can cause, the name goes to the restored object.
func (s *Snapshot) undo(writes []Change) {
	for _, w := range slices.Backward(writes) {
		s.replace(w.Kind, w.New, w.Old)
	}
}
