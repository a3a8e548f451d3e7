package store

import (
	"context"
	"fmt"
	"time"

	"skep/api"
	"skep/model"
)

// Pending is a proposed transaction.
type Pending struct {
	data       []byte
	changes    []Change
	head       *Snapshot // the state after this transaction, if it was sealed
	version    uint64
	proposedAt time.Time // zero if metrics are disabled
	err        error     // set before done is closed
	done       chan struct{}
}

// Done is closed when the outcome is known.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait returns nil once the transaction is committed and applied locally. If ctx is
// done first, the outcome is unknown.
func (p *Pending) Wait(ctx context.Context) error {
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		select {
		case <-p.done:
			return p.err
		default:
			return model.Errorf(model.Unknown, "outcome unknown: the write was not committed in time: %w", context.Cause(ctx))
		}
	}
}

func (p *Pending) finish(err error) {
	p.err = err
	close(p.done)
}

// Update runs f at most once on the proposed head and waits until its writes are
// committed and applied. f holds the store's lock and must not block. If f returns an
// error, its writes are undone and the error is returned unchanged.
//
// If f fails or writes nothing, no entry is proposed. Update still waits until
// everything f could read is committed and leadership is confirmed, so the result is
// never based on stale state.
func (s *Store) Update(ctx context.Context, f func(*Tx) error) error {
	defer s.metrics.observeWrite(s.metrics.started())
	if err := s.admit(ctx); err != nil {
		return err
	}
	wasLeader, log, term, stall := s.leading, s.log, s.term, s.currentStall()
	p, after, err := s.runAndUnlock(s.reviewed(ctx, f))
	if p != nil {
		if stall.interrupts(ctx, p) {
			return model.Errorf(model.Unknown, "outcome unknown: the write is queued and may be applied later: %w", stall.reason)
		}
		return p.Wait(ctx)
	}
	if !wasLeader {
		return err
	}
	if after != nil && stall.interrupts(ctx, after) {
		return stall.rejection()
	}
	if after != nil && after.Wait(ctx) != nil || !s.confirmLeadership(ctx, term, log) {
		if ctx.Err() != nil {
			return model.Errorf(model.Unavailable, "nothing was written: %w", context.Cause(ctx))
		}
		return model.Errorf(model.Unavailable, "nothing was written: this manager could not confirm that it is still the leader; try again")
	}
	return err
}

// confirmLeadership reports whether a quorum still accepts this leader in term. If so,
// no other leader acknowledged a write before the call.
func (s *Store) confirmLeadership(ctx, term context.Context, log Log) bool {
	reads, ok := log.(interface {
		ReadIndex(ctx context.Context) (uint64, error)
	})
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	defer context.AfterFunc(term, cancel)()
	index, err := reads.ReadIndex(ctx)
	// If a new leader answered, applying up to index cancels term.
	return err == nil && s.await(ctx, index) == nil && term.Err() == nil
}

// Propose is like Update, but waits for neither capacity nor the outcome. The caller
// must bound its own transactions in flight.
func (s *Store) Propose(f func(*Tx) error) (*Pending, error) {
	s.mu.Lock()
	p, after, err := s.runAndUnlock(f)
	switch {
	case err != nil:
		return nil, err
	case p != nil:
		return p, nil
	case after != nil:
		return after, nil
	}
	p = &Pending{done: make(chan struct{})}
	p.finish(nil)
	return p, nil
}

// admit waits for in-flight capacity and, on success, returns with s.mu held. It fails
// immediately if the log's disk is full or commits have stalled.
func (s *Store) admit(ctx context.Context) error {
	s.mu.Lock()
	if log, ok := s.log.(interface{ Full() error }); ok && s.leading {
		if err := log.Full(); err != nil {
			s.mu.Unlock()
			return fmt.Errorf("nothing was written: %w", err)
		}
	}
	stall := s.currentStall()
	if stall.reason != nil {
		s.mu.Unlock()
		return stall.rejection()
	}
	if s.bytes < s.cfg.InFlightBytes && len(s.writers.waiting) == 0 {
		return nil
	}
	turn := s.writers.join()
	s.mu.Unlock()
	var err error
	select {
	case <-turn:
		s.mu.Lock()
		return nil
	case <-stall.began:
		err = stall.rejection()
	case <-ctx.Done():
		err = model.Errorf(model.Unavailable, "nothing was written: too many writes are in flight: %w", context.Cause(ctx))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.writers.leave(turn) {
		s.writers.wakeNext() // already admitted; pass the turn on
	}
	return err
}

// runAndUnlock runs f and proposes its writes as p. after is the latest earlier
// transaction in flight, whose writes f may have read. The caller must hold s.mu.
func (s *Store) runAndUnlock(f func(*Tx) error) (p, after *Pending, err error) {
	var deferred afterUnlock
	defer func() { deferred.do(s) }()
	return s.transact(f, &deferred)
}

// afterUnlock is work that a transaction defers until the lock is released.
type afterUnlock struct {
	wake   Log            // the log to wake, if any
	behind []*observation // observers that may have seen rolled-back writes
}

func (u *afterUnlock) do(s *Store) {
	if u.wake != nil {
		u.wake.Wake()
	}
	for _, ob := range u.behind {
		for s.catchUp(ob) {
		}
	}
}

func (s *Store) transact(f func(*Tx) error, deferred *afterUnlock) (p, after *Pending, err error) {
	defer s.mu.Unlock()
	started := s.metrics.started()
	defer s.metrics.observeLock(started)
	defer func() {
		if s.bytes < s.cfg.InFlightBytes {
			s.writers.wakeNext()
		}
	}()
	if !s.leading || s.log == nil {
		return nil, nil, model.Errorf(model.Unavailable, "nothing was written: this manager is not the leader")
	}
	if n := len(s.inFlight); n > 0 {
		after = s.inFlight[n-1]
	}
	version := max(s.applied, s.lastVersion) + 1
	before := s.head
	tx := newTx(s.head.open(), s.cfg.Now(), version)
	ok := false
	defer func() {
		tx.ended = true
		switch {
		case p != nil:
		case before.mutable:
			tx.undo(tx.writes)
		default:
			s.head = before
		}
		if !ok {
			deferred.behind = s.scheduleReset(tx.silent)
		}
	}()
	if err := f(tx); err != nil {
		return nil, after, err
	}
	changes := tx.changes()
	if len(changes) == 0 {
		ok = true
		return nil, after, nil
	}
	data, err := s.encoder.encodeEntry(s.requests+1, changes)
	if err != nil {
		return nil, after, err
	}
	ok = true
	s.requests++
	s.lastVersion = version
	tx.Snapshot.version = version
	p = &Pending{data: data, changes: changes, version: version, proposedAt: started, done: make(chan struct{})}
	s.inFlight = append(s.inFlight, p)
	s.bytes += len(data)
	s.chargeHead(p)
	s.frozen.record(changes)
	s.notifyObservers(changes, tx.silent)
	if !s.woken {
		s.woken, deferred.wake = true, s.log
	}
	return p, after, nil
}

// Gather returns, in order, the entries not yet passed to the log. It returns nil
// unless this manager is the leader in term. The log calls it when it is ready to
// write.
func (s *Store) Gather(term uint64) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leading || term != s.leaderTerm {
		return nil
	}
	s.woken = false
	if s.gathered == len(s.inFlight) {
		return nil
	}
	if s.recentlyRead.Load() { // sealing now saves the next Read an undo
		s.recentlyRead.Store(false)
		s.proposedHead()
	}
	data := make([][]byte, 0, len(s.inFlight)-s.gathered)
	for _, p := range s.inFlight[s.gathered:] {
		data = append(data, p.data)
	}
	s.gathered = len(s.inFlight)
	return data
}

// Edit updates one object in its own transaction and returns the stored result. f
// receives a shallow copy and must replace nested messages, not modify them. If version
// is non-nil and differs from the stored one, the error is of kind Conflict.
func Edit[T Object](ctx context.Context, s *Store, id string, version *api.Version, f func(T) error) (T, error) {
	var stored T
	err := s.Update(ctx, func(tx *Tx) error {
		old, ok := Get[T](tx.Snapshot, id)
		if !ok {
			return notFound(KindOf(stored), id)
		}
		if version != nil && version.Index != old.GetMeta().GetVersion().GetIndex() {
			return errOutOfSequence(KindOf(stored), id)
		}
		next := model.Shallow(old)
		if err := f(next); err != nil {
			return err
		}
		if err := tx.Update(next); err != nil {
			return err
		}
		stored, _ = Get[T](tx.Snapshot, id)
		return nil
	})
	if err != nil {
		var none T
		return none, err
	}
	return stored, nil
}
