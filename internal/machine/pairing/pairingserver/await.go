package pairingserver

import (
	"context"
	"time"

	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const (
	// patience limits the wait for a pairing. An engine may take 20 seconds to join.
	patience = 45 * time.Second
	// awaitInterval is how soon a wait ends after the pairing.
	awaitInterval = 100 * time.Millisecond
)

// Await returns once no machine is being paired, and at the latest after 45 seconds. A request that needs a paired
// node calls it first, because the node is listed for some seconds before it is paired.
func Await(ctx context.Context, st *store.Store, now func() time.Time) error {
	limit := time.After(patience)
	for underWay(st.Read(), now()) {
		select {
		case <-time.After(awaitInterval):
		case <-limit:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// underWay reports whether some swarmd is about to be paired. One whose node has not changed for a while has a
// problem, which the health report shows.
func underWay(s *store.Snapshot, now time.Time) bool {
	for n := range s.Nodes.All() {
		mayWantEngine := n.GetDescription() == nil || pair.WantsEngine(n)
		recent := now.Sub(n.GetMeta().GetUpdatedAt().AsTime()) < patience
		if mayWantEngine && recent && !model.NodeLost(n) && !pair.MachineOf(s.Nodes.Get, n).Paired() {
			return true
		}
	}
	return false
}
