package store

import (
	"context"
	"slices"
	"time"

	"skep/model"
)

// Lead reports that this manager is the leader in term and has applied all earlier
// entries.
func (s *Store) Lead(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.committedHead()
	s.failAll()
	if s.leading {
		s.cancelTerm()
	}
	s.term, s.cancelTerm = context.WithCancel(context.Background())
	s.leading, s.leaderTerm, s.woken = true, term, false
	s.requests = term << 40 // a term has one leader, so no two entries have the same ID
	s.cfg.Logger.Info("store is accepting writes as leader", "raft.term", term, "raft.index", s.applied)
	s.rebase()
}

// Follow reports that leadership was lost. Transactions already in the log stay
// pending, because the next leader may commit them.
func (s *Store) Follow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leading {
		return
	}
	s.leading = false
	s.cancelTerm()
	s.committedHead()
	s.cfg.Logger.Info("store stopped accepting writes", "raft.index", s.applied, "uncommitted", len(s.inFlight))
	gathered := s.inFlight[:s.gathered:s.gathered]
	s.inFlight, s.gathered = s.inFlight[s.gathered:], 0
	s.failAll()
	s.inDoubt = gathered
	s.rebase()
	if term := s.leaderTerm; len(gathered) > 0 {
		s.inDoubtTimer = time.AfterFunc(leaderWait, func() { s.abandon(term) })
	}
}

// abandon fails the transactions that are still in doubt from term.
func (s *Store) abandon(term uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if term == s.leaderTerm {
		s.failInDoubt(model.Unknown, lostInFlight)
	}
}

// End reports that no more entries will be applied, and fails all pending transactions.
func (s *Store) End() {
	s.Follow()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failInDoubt(model.Unknown, lostInFlight)
}

// leaderWait bounds the wait for the next leader. It is several default election
// timeouts.
const leaderWait = 4 * time.Second

const lostInFlight = "outcome unknown: leadership was lost while the write was in flight; check the current state before retrying"

func (s *Store) failInDoubt(kind model.Kind, text string) {
	if s.inDoubtTimer != nil {
		s.inDoubtTimer.Stop()
	}
	for _, p := range s.inDoubt {
		p.finish(model.Errorf(kind, "%s", text))
	}
	s.inDoubt = nil
}

// Refused fails gathered transactions that the log will never commit. It has an effect
// only after Follow.
func (s *Store) Refused(data [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inDoubt = slices.DeleteFunc(s.inDoubt, func(p *Pending) bool {
		if !slices.ContainsFunc(data, func(d []byte) bool { return sameEntry(p.data, d) }) {
			return false
		}
		p.finish(model.Errorf(model.Unavailable, "nothing was written: the raft log rejected the proposal; try again"))
		return true
	})
}

// resolveInDoubt completes an in-doubt transaction that the next leader committed.
// [Store.Applied] fails the rest once it sees a later term.
func (s *Store) resolveInDoubt(term uint64, data []byte) {
	if len(s.inDoubt) == 0 || term != s.leaderTerm {
		return
	}
	if i := slices.IndexFunc(s.inDoubt, func(p *Pending) bool { return sameEntry(p.data, data) }); i >= 0 {
		s.inDoubt[i].finish(nil)
		s.inDoubt = slices.Delete(s.inDoubt, i, i+1)
	}
}

// failAll fails every transaction that is in flight or in doubt.
func (s *Store) failAll() {
	s.failInDoubt(model.Unknown, lostInFlight)
	flight, gathered := s.inFlight, s.gathered
	s.inFlight, s.gathered, s.bytes = nil, 0, 0
	for i, p := range flight {
		if i < gathered {
			p.finish(model.Errorf(model.Unknown, lostInFlight))
		} else {
			p.finish(model.Errorf(model.Unavailable, "nothing was written: leadership was lost; try again"))
		}
	}
	s.writers.wakeNext()
}
