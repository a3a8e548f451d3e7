package store

import (
	"context"

	"skep/model"
)

// stall releases the Update calls that are waiting when the log stops committing.
type stall struct {
	began  chan struct{} // closed after the other fields are set
	reason error
	// oldest is the first transaction in flight. The stall lasts until its outcome is known.
	oldest *Pending
}

// Stall reports that the transactions in flight cannot commit for now. Until the oldest of them
// finishes, waiting and new Update calls fail with reason. The transactions may still commit
// later. Stall does nothing if there are none.
func (s *Store) Stall(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.currentStall(); st.reason == nil && len(s.inFlight) > 0 {
		st.reason, st.oldest = reason, s.inFlight[0]
		close(st.began)
	}
}

// currentStall returns the stall in progress, or else the next one. The caller holds s.mu.
func (s *Store) currentStall() *stall {
	if s.stall == nil || s.stall.reason != nil && (len(s.inFlight) == 0 || s.inFlight[0] != s.stall.oldest) {
		s.stall = &stall{began: make(chan struct{})}
	}
	return s.stall
}

// interrupts waits for p or ctx, and reports whether the stall began first.
func (st *stall) interrupts(ctx context.Context, p *Pending) bool {
	select {
	case <-p.done:
	case <-ctx.Done():
	case <-st.began:
		return true
	}
	return false
}

// rejection is the error for an Update that has proposed nothing.
func (st *stall) rejection() error {
	return model.Errorf(model.Unavailable, "nothing was written: %w", st.reason)
}
