package loop

import (
	"context"
	"math/rand/v2"
	"time"

	"skep/store"
)

// Env provides a plan with the time of the step, IDs and randomness.
type Env struct {
	Now   time.Time
	NewID func() string
	Rand  *rand.Rand
}

// Loop defines a reconciliation loop. K identifies a unit of work, such as a slot, task or node.
type Loop[K comparable] struct {
	// Name appears in logs and metrics.
	Name string
	// Keys marks the keys affected by a change. The views already include the change.
	Keys func(c store.Change, dirty func(K))
	// All marks every key that may need work in a snapshot. The views were just built from it.
	All func(s *store.Snapshot, dirty func(K))
	// Views are updated after every write. Loops may share a view.
	Views []store.View
	// Plan reconciles keys, which are no longer marked dirty. The snapshot and views reflect each write
	// immediately, so collect an iterator's results before writing to the same table.
	Plan func(env *Env, s *store.Snapshot, keys []K, out *Plan[K])
}

// Any is a Loop with any key type.
type Any interface{ machine() machine }

// Effect is a side effect outside the store, such as a call to a plugin.
type Effect interface {
	// Key returns the effect's target and action. Effects on one target run serially. A failed effect
	// is retried with backoff, but a different action on the target replaces it immediately.
	Key() (target, action string)
	// Do performs the effect and stores the result. It can be called late or repeatedly, so it must
	// first check that the effect is still needed.
	Do(ctx context.Context, s *store.Store) error
}
