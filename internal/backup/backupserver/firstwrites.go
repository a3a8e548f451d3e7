package backupserver

import (
	"context"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/store"
)

// awaitFirstWrites waits for the claims to the provisional volumes that have been written to since the stored reports.
// The run would otherwise leave them out. The next routine report of their nodes brings those claims.
func (r *runner) awaitFirstWrites(ctx context.Context) error {
	if !slices.ContainsFunc(slices.Collect(r.Store.Read().Services.All()), claims.HasProvisional) {
		return nil
	}
	reported := r.withReports(ctx)
	for r.current(r.Store.Read()) {
		unstored := claims.UnstoredWrites(r.Store.Read(), reported)
		if len(unstored) == 0 {
			return nil
		}
		if !r.waits(wait{"first writes", patience}) {
			r.unclaimed = unclaimedItems(reported, unstored)
			return nil
		}
		r.await("the report of " + claims.DataName(unstored[0].Volume) + " on node " + unstored[0].Hostname)
		if err := sleep(ctx); err != nil {
			return err
		}
	}
	return nil
}

// unclaimedItems returns the items of the claims that only reported has, each with that obstacle.
func unclaimedItems(reported *store.Snapshot, unstored []*skep.VolumeClaim) (items []*coverage.Item) {
	for _, i := range coverage.Items(reported) {
		if slices.ContainsFunc(unstored, i.Has) {
			i.Obstacle = coverage.UnclaimedObstacle(i.Hostname)
			items = append(items, i)
		}
	}
	return items
}
