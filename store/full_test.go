package store_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"skep/api"
	"skep/model"
	"skep/store"
)

// fullLog is a log whose disk may be full.
type fullLog struct {
	heldLog
	full atomic.Pointer[error]
}

func (l *fullLog) Full() error {
	if err := l.full.Load(); err != nil {
		return *err
	}
	return nil
}

func TestFullLogRejectsUpdatesAndServesReads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &fullLog{}
		s := store.New(store.Config{Log: l})
		l.store, l.term = s, 1
		s.Lead(1)
		create := func(id string) func(*store.Tx) error {
			return func(tx *store.Tx) error { return tx.Create(&api.Secret{Id: id}) }
		}
		before, err := s.Propose(create("before"))
		must(t, err)

		full := model.Errorf(model.Unavailable, "the disk is full")
		l.full.Store(&full)
		if err := s.Update(t.Context(), create("refused")); !errors.Is(err, full) || model.KindOf(err) != model.Unavailable {
			t.Errorf("got %v, want the disk-full error", err)
		}
		if n := l.len(); n != 1 {
			t.Errorf("the log was given %d entries, want the one from before", n)
		}
		if n := s.Read().Secrets.Len(); n != 0 {
			t.Errorf("%d secrets are there before any is committed", n)
		}

		l.full.Store(nil)
		l.commit(t, s, 1)
		must(t, before.Wait(t.Context()))
		after := make(chan error, 1)
		go func() { after <- s.Update(t.Context(), create("after")) }()
		synctest.Wait()
		l.commit(t, s, 1)
		must(t, <-after)
		if n := s.Read().Secrets.Len(); n != 2 {
			t.Errorf("%d secrets are there, want 2", n)
		}
	})
}

func TestStallFailsUpdatesUntilNextCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &heldLog{}
		s := store.New(store.Config{Log: l, InFlightBytes: 1000})
		l.store, l.term = s, 1
		s.Lead(1)
		create := func(id string, size int) <-chan error {
			result := make(chan error, 1)
			go func() {
				result <- s.Update(t.Context(), func(tx *store.Tx) error {
					return tx.Create(&api.Secret{Id: id, Spec: &api.SecretSpec{Data: make([]byte, size)}})
				})
			}()
			synctest.Wait()
			return result
		}
		small, duplicate, large, queued := create("a", 1), create("a", 1), create("b", 1000), create("c", 1)
		reason := errors.New("the disk is full")
		s.Stall(reason)
		for result, want := range map[<-chan error]model.Kind{
			small: model.Unknown, large: model.Unknown,
			duplicate: model.Unavailable, queued: model.Unavailable, create("d", 1): model.Unavailable,
		} {
			if err := <-result; !errors.Is(err, reason) || model.KindOf(err) != want {
				t.Errorf("got %v, want the reason with kind %v", err, want)
			}
		}

		l.commit(t, s, 2)
		after := create("e", 1)
		l.commit(t, s, 1)
		must(t, <-after)
		if n := s.Read().Secrets.Len(); n != 3 {
			t.Errorf("got %d secrets, want a, b and e", n)
		}
	})
}
