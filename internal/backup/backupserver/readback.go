package backupserver

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/store"
	"skep/store/collection"
)

// This file finds and repairs the files that the storage has damaged as they were written. The plan remembers which files
// the repository had before, so the read-back also covers what an earlier leader, or a run that was stopped, has added.

// beginAndList begins the run, and meanwhile lists the files that its read-back will leave out.
func (r *runner) beginAndList(ctx context.Context) error {
	s := r.Store.Read()
	keys, err := Keys(s)
	if err != nil || coverage.Plan(s).GetReadBack() != nil { // begin reports the former
		return r.begin(ctx)
	}
	var earlier []uint32
	var unlisted error
	var lister sync.WaitGroup
	defer lister.Wait()
	listing, stop := context.WithCancel(ctx)
	defer stop()
	lister.Go(func() {
		unlisted = r.while(listing, r.current, func(ctx context.Context) (err error) {
			earlier, err = r.Open(keys.Repository).ListFiles(ctx)
			return err
		})
	})
	if err := r.begin(ctx); err != nil || r.mark == nil {
		return err
	}
	lister.Wait()
	if unlisted != nil {
		r.warnOfUnread(ctx, unlisted)
		return ctx.Err()
	}
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if r.current(tx.Snapshot) {
			plan.ReadBack = &skep.BackupReadBack{Run: r.number, Sequence: r.mark.Sequence, EarlierFiles: earlier}
		}
		return nil
	})
}

func (l *Leader) warnOfUnread(ctx context.Context, cause error) {
	if !errors.Is(cause, errInterrupted) {
		l.Log.WarnContext(ctx, "failed to read back a backup, which is left to the weekly check", slog.Any("error", cause))
	}
}

// noteAwaited has a run end without its read-back, because a deploy waits for it.
func noteAwaited(tx *store.Tx, plan *skep.BackupPlan, run *skep.JobRun) error {
	if plan.AwaitedRun == run.Number {
		return nil
	}
	plan.AwaitedRun = run.Number
	return collection.BackupPlans().Put(tx, plan)
}

// readBack reads what the run has added, unless a deploy waits. If that is damaged, all of the run's results fail.
func (r *runner) readBack(ctx context.Context) error {
	if r.update != nil {
		return nil
	}
	wanted := func(s *store.Snapshot) bool { return r.current(s) && coverage.Plan(s).AwaitedRun != r.number }
	r.await("the read-back of the new files")
	failure := r.readAdded(ctx, wanted)
	if errors.Is(failure, restic.ErrDamaged) {
		for dataID := range r.savedBefore {
			if err := r.fail(ctx, dataID, damagedRun(failure)); err != nil {
				return err
			}
		}
	}
	return r.recordReadBack(ctx, failure)
}

// readBackLater reads what runs have added that have ended without a read-back. Another run interrupts it.
func (l *Leader) readBackLater(ctx context.Context) error {
	return l.recordReadBack(ctx, l.readAdded(ctx, func(s *store.Snapshot) bool { return running(coverage.Plan(s)) == nil }))
}

// readAdded does the read-back that is due. The result is errInterrupted if there is none, or once wanted is false.
func (l *Leader) readAdded(ctx context.Context, wanted func(*store.Snapshot) bool) error {
	due := func(s *store.Snapshot) bool { return coverage.Plan(s).GetReadBack() != nil && wanted(s) }
	s := l.Store.Read()
	if !due(s) {
		return errInterrupted
	}
	keys, err := Keys(s)
	if err != nil {
		return err
	}
	return l.while(ctx, due, func(ctx context.Context) error {
		return l.Open(keys.Repository).ReadBack(ctx, coverage.Plan(s).ReadBack.EarlierFiles)
	})
}

// damagedRun returns the error of a run, and of its results, whose read-back has found damage.
func damagedRun(damage error) string {
	return clip("the storage has not kept a file of this run as it was written (" + damage.Error() + "): " +
		"'swarmctl backup check' shows whether the leader could repair that; then run 'swarmctl backup run'")
}

// recordReadBack stores the result of readAdded. Only damage counts against the runs.
func (l *Leader) recordReadBack(ctx context.Context, failure error) error {
	if errors.Is(failure, errInterrupted) {
		return ctx.Err()
	}
	damaged := errors.Is(failure, restic.ErrDamaged)
	if failure != nil && !damaged {
		l.warnOfUnread(ctx, failure)
	}
	return l.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		read := plan.ReadBack
		plan.ReadBack = nil
		if read == nil || !damaged {
			return nil
		}
		noteDamage(plan, failure.Error(), tx.Now())
		if plan.RepairFrom == 0 {
			plan.RepairFrom = read.Sequence
		}
		return failRuns(tx, plan, read.Run, damagedRun(failure))
	})
}

// failRuns turns the successes from one run on into failures, and their results too.
func failRuns(tx *store.Tx, plan *skep.BackupPlan, first uint64, why string) error {
	for _, run := range plan.Schedule.Runs {
		if run.Number >= first && run.Result == skep.JobRun_SUCCEEDED {
			run.Result, run.Error = skep.JobRun_FAILED, why
		}
	}
	for _, result := range collection.DataBackups().All(tx.Snapshot) {
		if result.Run < first || result.Error != "" {
			continue
		}
		result.Error = why
		if err := collection.DataBackups().Put(tx, result); err != nil {
			return err
		}
	}
	return nil
}

// lastBeforeUnread returns the last good snapshot of each piece of data from before the runs that were not read back yet.
func lastBeforeUnread(h restic.History, plan *skep.BackupPlan, dataIDs []string) (ids []string) {
	if plan.GetReadBack() == nil {
		return nil
	}
	earlier := func(s *skep.BackupSnapshot) bool { return !s.Foreign && s.Mark.GetSequence() < plan.ReadBack.Sequence }
	for _, dataID := range dataIDs {
		if s := latest(h, dataID, earlier); s != nil {
			ids = append(ids, s.Id)
		}
	}
	return ids
}

// repair removes the damage that a read-back has found. The check that follows reports what is left.
func (l *Leader) repair(ctx context.Context, repository Repository) {
	s := l.Store.Read()
	plan := coverage.Plan(s)
	if plan.GetRepairFrom() == 0 || plan.AppendOnly {
		return
	}
	err := repository.Repair(ctx, &skep.BackupMark{SwarmId: coverage.StateID(s), Sequence: plan.RepairFrom})
	if errors.Is(err, restic.ErrAppendOnly) { // each attempt would only add files
		err = l.noteAppendOnly(ctx)
	}
	if err != nil && ctx.Err() == nil {
		l.Log.WarnContext(ctx, "failed to repair the backup repository", slog.Any("error", err))
	}
}
