package backupserver

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/jobs/schedule"
	"skep/internal/state/pair"
	"skep/model"
)

// releaseLocks has the nodes that have used the repository remove their stale locks, if the last run or check has met a
// lock. A killed swarmd can leave one, which only its own machine can tell from a live one, and its data may have moved.
func (r *runner) releaseLocks(ctx context.Context) {
	s := r.Store.Read()
	plan := coverage.Plan(s)
	failures := []string{schedule.LastEnded(plan.GetSchedule()).GetError(), plan.GetRetentionError(), plan.GetCheckError()}
	if !slices.ContainsFunc(failures, restic.MentionsLock) {
		return
	}
	keys, err := Keys(s)
	if err != nil {
		return // the run reports it
	}
	var probes errgroup.Group
	probes.SetLimit(maxProbes)
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !hadKeys(plan, m) || model.NodeLost(m.Swarmd) {
			continue
		}
		probes.Go(func() error {
			_, err := r.ask(ctx, m, &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_PROBE, Repository: keys.Repository})
			return err
		})
	}
	_ = probes.Wait() // the run reports a lock that is still there
}
