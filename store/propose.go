package store

import (
	"context"
	"fmt"
	"time"

	"skep/api"
	"skep/model"
)

// Pending is a transaction on its way through the log.
type Pending struct {
	data    []byte
	changes []Change
	head    *Snapshot // the state after it, if one was made
	version uint64
	taken   time.Time // if anybody measures
	err     error     // set before done is closed
	done    chan struct{}
}

// Done is closed when the outcome is known.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait returns nil when the transaction is committed and applied here, and
// otherwise why it is not. If ctx ends first, the outcome is unknown.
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

func (p *Pending) end(err error) {
	p.err = err
	close(p.done)
}

// Update runs f on the proposed head, under a lock that f must not hold up, and
// returns when what it wrote is committed and applied. f may be run once only;
// an error that it returns undoes its writes and is returned as it is.
//
// A function that wrote nothing proposes nothing. Its result, like its error,
// is returned once all that it may have read is committed, and this manager is known to
// have led then: another leader may have made what f refuses, or did not find.
func (s *Store) Update(ctx context.Context, f func(*Tx) error) error {
	defer s.metrics.wrote(s.metrics.started())
	if err := s.enter(ctx); err != nil {
		return err
	}
	led, log, term := s.leading, s.log, s.term
	p, after, err := s.take(f)
	if p != nil {
		return p.Wait(ctx)
	}
	if !led {
		return err
	}
	if after != nil && after.Wait(ctx) != nil || !s.leadsStill(ctx, term, log) {
		if ctx.Err() != nil {
			return model.Errorf(model.Unavailable, "nothing was written: %w", context.Cause(ctx))
		}
		return model.Errorf(model.Unavailable, "nothing was written: this manager could not confirm that it is still the leader; try again")
	}
	return err
}

// leadsStill reports whether a majority has this manager lead in term still: then nobody else can have
// acknowledged anything before the call.
func (s *Store) leadsStill(ctx, term context.Context, log Log) bool {
	reads, ok := log.(interface {
		ReadIndex(ctx context.Context) (uint64, error)
	})
	if !ok {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, strandedLimit)
	defer cancel()
	defer context.AfterFunc(term, cancel)()
	index, err := reads.ReadIndex(ctx)
	// If another leader answers, its term begins before index, and ends the one here.
	return err == nil && s.await(ctx, index) == nil && term.Err() == nil
}

// Propose is Update without waiting, neither for the outcome nor for room: the
// caller bounds how much it has in flight.
func (s *Store) Propose(f func(*Tx) error) (*Pending, error) {
	s.mu.Lock()
	p, after, err := s.take(f)
	switch {
	case err != nil:
		return nil, err
	case p != nil:
		return p, nil
	case after != nil:
		return after, nil
	}
	p = &Pending{done: make(chan struct{})}
	p.end(nil)
	return p, nil
}

// enter waits until there is room in flight, and takes the lock unless it returns an error.
// That of a log that is full comes at once: nobody knows when there will be space.
func (s *Store) enter(ctx context.Context) error {
	s.mu.Lock()
	if log, ok := s.log.(interface{ Full() error }); ok && s.leading {
		if err := log.Full(); err != nil {
			s.mu.Unlock()
			return fmt.Errorf("nothing was written: %w", err)
		}
	}
	if s.bytes < s.cfg.InFlightBytes && len(s.gate.waiting) == 0 {
		return nil
	}
	turn := s.gate.join()
	s.mu.Unlock()
	select {
	case <-turn:
		s.mu.Lock()
		return nil
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.gate.leave(turn) {
			s.gate.open() // it was our turn: pass it on
		}
		return model.Errorf(model.Unavailable, "nothing was written: too many writes are in flight: %w", context.Cause(ctx))
	}
}

// take runs f and takes what it wrote into the flight. With nothing written it
// returns, if there is one, the transaction that f's reads depend on. The caller
// has the lock, which take gives back.
func (s *Store) take(f func(*Tx) error) (p, after *Pending, err error) {
	var then unlocked
	defer func() { then.do(s) }()
	return s.transact(f, &then)
}

// unlocked is what a transaction leaves to do without the lock.
type unlocked struct {
	wake   Log            // it does not know yet that there is something to gather
	behind []*observation // they may have seen writes that never were
}

func (u *unlocked) do(s *Store) {
	if u.wake != nil {
		u.wake.Wake()
	}
	for _, ob := range u.behind {
		for s.catchUp(ob) {
		}
	}
}

func (s *Store) transact(f func(*Tx) error, then *unlocked) (p, after *Pending, err error) {
	defer s.mu.Unlock()
	started := s.metrics.started()
	defer s.metrics.unlocked(started)
	defer func() {
		if s.bytes < s.cfg.InFlightBytes {
			s.gate.open()
		}
	}()
	if !s.leading || s.log == nil {
		return nil, nil, model.Errorf(model.Unavailable, "nothing was written: this manager is not the leader")
	}
	if n := len(s.flight); n > 0 {
		after = s.flight[n-1]
	}
	version := max(s.applied, s.given) + 1
	before := s.head
	tx := newTx(s.head.open(), s.cfg.Now(), version)
	ok := false
	defer func() {
		tx.ended = true
		switch {
		case p != nil:
		case before.written:
			tx.takeBack(tx.writes)
		default:
			s.head = before
		}
		if !ok {
			then.behind = s.startOver(tx.silent)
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
	s.given = version
	tx.Snapshot.version = version
	p = &Pending{data: data, changes: changes, version: version, taken: started, done: make(chan struct{})}
	s.flight = append(s.flight, p)
	s.bytes += len(data)
	s.took(p)
	s.frozen.took(changes)
	s.tell(changes, tx.silent)
	if !s.woken {
		s.woken, then.wake = true, s.log
	}
	return p, after, nil
}

// Gather returns what the log has not been given of the transactions of a term, each as it is to
// become an entry, in their order. Of a term in which this manager does not lead any more, or not
// yet, there are none. The log calls it when it can write.
func (s *Store) Gather(term uint64) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.leading || term != s.ledIn {
		return nil
	}
	s.woken = false
	if s.handed == len(s.flight) {
		return nil
	}
	if s.wanted.Load() { // whoever reads often has states ready
		s.wanted.Store(false)
		s.state()
	}
	data := make([][]byte, 0, len(s.flight)-s.handed)
	for _, p := range s.flight[s.handed:] {
		data = append(data, p.data)
	}
	s.handed = len(s.flight)
	return data
}

// Edit changes one object in a transaction of its own: f gets a shallow copy,
// in which it replaces what it changes. A version other than nil must be that of
// the stored object, otherwise the error is of kind Conflict. It returns the
// object as stored.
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
