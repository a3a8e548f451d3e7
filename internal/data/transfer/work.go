package transfer

import (
	"context"
	"slices"
	"sync"
	"time"

	"skep/model"
	"skep/store"
)

// checkInterval is how soon work stops after its operation was given up.
const checkInterval = 200 * time.Millisecond

// work is the effect that does the work of one phase.
type work[R Record] struct {
	driver    *Driver[R]
	id, phase string
}

// Key implements loop.Effect.
func (w work[R]) Key() (target, action string) { return w.driver.Name + " " + w.id, w.phase }

// due returns the record, and whether it still needs w.
func (w work[R]) due(s *store.Snapshot) (R, bool) {
	r, exists := w.driver.Records.Get(s, w.driver.ResourceID(w.id))
	return r, exists && w.driver.Phase(r) == w.phase && !r.GetPhaseDone() && r.GetStaged()
}

func (w work[R]) isDue(s *store.Snapshot) bool {
	_, due := w.due(s)
	return due
}

// Do implements loop.Effect.
func (w work[R]) Do(ctx context.Context, st *store.Store) error {
	d := w.driver
	r, due := w.due(st.Read())
	if !due {
		d.Tracker.forget(w.id)
		return nil
	}
	d.Tracker.Note(w.id, w.phase, func(p *Progress) { p.Waiting = "" })
	whileDue, stop := While(ctx, st, w.isDue)
	done, failure := d.Perform(whileDue, st.Read(), r)
	stop()
	if failure != nil && w.isDue(st.Read()) && w.repeats(ctx, r, failure) {
		if Unreachable(st.Read(), d.Needs(r)...) != nil {
			d.Tracker.forget(w.id)
			return nil //nolint:nilerr // the loop gives the operation up, or asks again when the node is back
		}
		return failure
	}
	d.Tracker.forget(w.id)
	return st.Update(ctx, func(tx *store.Tx) error { return w.record(tx, done, failure) })
}

// repeats counts a failed attempt, and reports whether another is to follow.
func (w work[R]) repeats(ctx context.Context, r R, failure error) bool {
	attempts := w.driver.Tracker.failed(w.id, w.phase, failure)
	leadershipLost := ctx.Err() != nil
	return leadershipLost || w.driver.Retries(r, failure, attempts)
}

// record stores the result of the work, unless the operation was given up meanwhile.
func (w work[R]) record(tx *store.Tx, done func(R), failure error) error {
	d := w.driver
	r, due := w.due(tx.Snapshot)
	if !due {
		return nil
	}
	if failure == nil {
		done(r)
	}
	if d.Ended(r) {
		d.Unstage(r)
	} else if failure != nil {
		d.End(r, failure.Error(), tx.Now())
	}
	return d.Records.Put(tx, r)
}

// Lasting reports whether a node would fail in the same way if it were asked again.
func Lasting(failure error) bool {
	return slices.Contains([]model.Kind{model.Precondition, model.Unimplemented, model.Invalid}, model.KindOf(failure))
}

// While returns a context that ends once wanted is false for the state of the swarm. The caller must call stop.
func While(ctx context.Context, st *store.Store, wanted func(*store.Snapshot) bool) (_ context.Context, stop func()) {
	var watcher sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	watcher.Go(func() {
		defer cancel()
		for ctx.Err() == nil && wanted(st.Read()) {
			select {
			case <-time.After(checkInterval):
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}
