package backupserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/sys/cron"
	"skep/store"
	"skep/store/collection"
)

// retention returns the swarm's retention, which applies to no data yet.
func (l *Leader) retention(s *store.Snapshot) (restic.Retention, error) {
	plan := coverage.Plan(s)
	zone, err := cron.Zone(plan.GetSchedule().GetTimezone())
	retention := restic.Retention{SwarmID: coverage.StateID(s), Keep: plan.GetKeep(), Zone: zone, Now: l.Now()}
	for _, b := range collection.DataBackups().All(s) {
		for _, drop := range coverage.RecentDrops(b, l.Now()) {
			retention.Pinned = append(retention.Pinned, drop.SnapshotId)
		}
		if id := b.Context.GetBeforeCrash(); id != "" { // for as long as the service crashes
			retention.Pinned = append(retention.Pinned, id)
		}
	}
	return retention, err
}

// prune applies the retention without a run, counting back from the last good backup of each piece of data.
func (l *Leader) prune(ctx context.Context, repository Repository, h restic.History) error {
	s := l.Store.Read()
	if coverage.Damage(coverage.Plan(s)) != "" {
		return errors.New("the repository is damaged, and old snapshots may be the only intact ones: " + coverage.RepairAdvice)
	}
	retention, err := l.retention(s)
	if err != nil {
		return err
	}
	retention.LastGood = map[string]time.Time{}
	for _, b := range collection.DataBackups().All(s) {
		retention.LastGood[b.Id] = b.SavedAt.AsTime()
	}
	retention.LastGood[restic.ImagesID(retention.SwarmID)] = retention.LastGood[retention.SwarmID]
	for id := range retention.LastGood {
		retention.DataIDs = append(retention.DataIDs, id)
	}
	if err := repository.Forget(ctx, h.Expired(retention)); err != nil {
		return err
	}
	return repository.Prune(ctx)
}

func recordPrune(plan *skep.BackupPlan, failure error, now time.Time) {
	plan.PruneRequested = false
	recordRetention(plan, failure)
	mayBeRepaired := failure == nil && plan.CheckError != ""
	if mayBeRepaired || errors.Is(failure, restic.ErrDamaged) {
		plan.CheckDue = timestamppb.New(now)
	}
}

// recordRetention stores the result of an attempt to remove old snapshots.
func recordRetention(plan *skep.BackupPlan, failure error) {
	switch {
	case failure == nil || errors.Is(failure, restic.ErrAppendOnly):
		plan.RetentionError, plan.AppendOnly = "", failure != nil
	case errors.Is(failure, restic.ErrFull):
		plan.RetentionError = fmt.Sprintf("%v, and restic must write its lock and index before it deletes anything: "+
			"give the storage a little more room, and run 'swarmctl backup prune'", restic.ErrFull)
	case !errors.Is(failure, errInterrupted):
		plan.RetentionError = clip(failure.Error())
	}
}

// freeSpace frees the space of removed snapshots, except on append-only storage, where repacking would only add files.
func (l *Leader) freeSpace(ctx context.Context, repository Repository) error {
	if coverage.Plan(l.Store.Read()).GetAppendOnly() {
		return nil
	}
	if err := repository.Prune(ctx); !errors.Is(err, restic.ErrAppendOnly) {
		return err
	}
	return l.noteAppendOnly(ctx)
}

func (l *Leader) noteAppendOnly(ctx context.Context) error {
	return l.editPlan(ctx, func(_ *store.Tx, plan *skep.BackupPlan) error {
		plan.AppendOnly = true
		return nil
	})
}
