package store

import (
	"context"
	"slices"
	"time"

	"skep/model"
)

// Lead tells that this manager leads, from the given term on, and has applied
// all that was in the log when it was elected.
func (s *Store) Lead(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committedHead()
	s.drop()
	if s.leading {
		s.depose()
	}
	s.term, s.depose = context.WithCancel(context.Background())
	s.leading, s.ledIn, s.woken = true, term, false
	s.requests = term << 40 // a term has one leader, so no two entries have the same ID
	s.cfg.Logger.Info("store is accepting writes as leader", "raft.term", term, "raft.index", s.applied)
	s.rebase()
}

// Follow tells that this manager no longer leads. What the log has been given may still be
// committed by the next leader: who waits for it is told when this manager has applied as much.
func (s *Store) Follow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leading {
		return
	}
	s.leading = false
	s.depose()
	s.committedHead()
	s.cfg.Logger.Info("store stopped accepting writes", "raft.index", s.applied, "in flight", len(s.flight))
	handed := s.flight[:s.handed:s.handed]
	s.flight, s.handed = s.flight[s.handed:], 0
	s.drop()
	s.stranded = handed
	s.rebase()
	if term := s.ledIn; len(handed) > 0 {
		s.giveUp = time.AfterFunc(strandedLimit, func() { s.abandon(term) })
	}
}

// abandon ends the waiting for what was in the log when leadership was lost in term.
func (s *Store) abandon(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term == s.ledIn {
		s.strand(model.Unknown, lostInFlight)
	}
}

// End tells that nothing more will be applied, so that nobody waits for it.
func (s *Store) End() {
	s.Follow()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strand(model.Unknown, lostInFlight)
}

// strandedLimit is how long the next leader is waited for: much longer than an election takes by default.
const strandedLimit = 4 * time.Second

const lostInFlight = "outcome unknown: leadership was lost while the write was in flight; check the current state before retrying"

// strand ends what was in the log when leadership was lost.
func (s *Store) strand(kind model.Kind, text string) {
	if s.giveUp != nil {
		s.giveUp.Stop()
	}
	for _, p := range s.stranded {
		p.end(model.Errorf(kind, "%s", text))
	}
	s.stranded = nil
}

// Refused tells that the log will never commit these entries, which it had been given when leadership was
// lost. It follows Follow: while the store leads it does nothing.
func (s *Store) Refused(data [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stranded = slices.DeleteFunc(s.stranded, func(p *Pending) bool {
		if !slices.ContainsFunc(data, func(d []byte) bool { return sameEntry(p.data, d) }) {
			return false
		}
		p.end(model.Errorf(model.Unavailable, "nothing was written: the raft log rejected the proposal; try again"))
		return true
	})
}

// rescue ends a transaction well that the next leader had, and has committed. Entries of a term
// are committed in order and before any of a later one: see [Store.Applied] for the rest.
func (s *Store) rescue(term uint64, data []byte) {
	if len(s.stranded) == 0 || term != s.ledIn {
		return
	}
	if i := slices.IndexFunc(s.stranded, func(p *Pending) bool { return sameEntry(p.data, data) }); i >= 0 {
		s.stranded[i].end(nil)
		s.stranded = slices.Delete(s.stranded, i, i+1)
	}
}

// drop fails all that is in flight or stranded.
func (s *Store) drop() {
	s.strand(model.Unknown, lostInFlight)
	flight, handed := s.flight, s.handed
	s.flight, s.handed, s.bytes = nil, 0, 0
	for i, p := range flight {
		if i < handed {
			p.end(model.Errorf(model.Unknown, lostInFlight))
		} else {
			p.end(model.Errorf(model.Unavailable, "nothing was written: leadership was lost; try again"))
		}
	}
	s.gate.open()
}
