package store

import (
	"context"

	"skep/model"
)

// indexWaiter is a reader waiting for an index to be applied.
type indexWaiter struct {
	index uint64
	done  chan struct{}
}

// ReadAt returns the committed head once index is applied. The read is linearizable if
// index comes from ReadIndex. If ctx is done first, the error is of kind Unavailable.
func (s *Store) ReadAt(ctx context.Context, index uint64) (*Snapshot, error) {
	defer s.metrics.observeRead(s.metrics.started())
	if err := s.await(ctx, index); err != nil {
		return nil, err
	}
	return s.Read(), nil
}

// await blocks until index is applied.
func (s *Store) await(ctx context.Context, index uint64) error {
	s.mu.Lock()
	if s.applied >= index {
		s.mu.Unlock()
		return nil
	}
	r := &indexWaiter{index, make(chan struct{})}
	s.indexWaiters[r] = struct{}{}
	s.mu.Unlock()
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.indexWaiters, r)
		return model.Errorf(model.Unavailable, "wait for entry %d, this manager is at %d: %w", index, s.applied, context.Cause(ctx))
	}
}

// setApplied advances the applied index and wakes its waiters.
func (s *Store) setApplied(index uint64) {
	s.applied = max(s.applied, index)
	for r := range s.indexWaiters {
		if r.index <= s.applied {
			close(r.done)
			delete(s.indexWaiters, r)
		}
	}
}
