package backupserver

import (
	"context"
	"strings"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/transfer"
	"skep/store"
	"skep/store/collection"
)

// This file has the run that saves a stack while an unattended update holds its visitors. It opens the repository and saves
// the swarm's state before the writers stop, so that state has the running stack with its former images. It writes the
// manifest and applies the retention while the new version starts.

// stopPatience is how long a last pass keeps other runs waiting for the writers to stop. Its update gives up earlier.
const stopPatience = 30 * time.Minute

// A last pass tries to write its manifest for manifestPatience, once every manifestInterval.
const manifestPatience, manifestInterval = time.Hour, 30 * time.Second

func (r *runner) isLastPass() bool { return r.update.GetPass() == skep.UpdateBackup_LAST }

// followLastPass says how far the run of an update has come. It starts none, because that could save migrated data.
func followLastPass(tx *store.Tx, b coverage.DeployBackup) (coverage.DeployBackupResult, error) {
	plan := coverage.Plan(tx.Snapshot)
	update := coverage.UpdateBackup(plan, b.DeployID)
	run := runOf(plan, update)
	if run == nil {
		return coverage.DeployBackupResult{Done: true, Failure: "the record of the backup is gone"}, nil
	}
	result := coverage.DeployBackupResult{Done: run.Result != skep.JobRun_RUNNING, Ready: update.Ready, SavedOrder: update.SavedOrder}
	switch {
	case result.Done && !update.Saved:
		result.Failure = failureText(b.Stack, run.Error)
		return result, nil
	case update.SavedOrder != nil:
		return result, nil
	case b.Overdue:
		end(plan, "it was cancelled, because its update was given up", tx.Now())
		return coverage.DeployBackupResult{Done: true, Failure: "the backup was cancelled"}, collection.BackupPlans().Put(tx, plan)
	case b.WritersStopped && !update.WritersStopped:
		update.WritersStopped = true
		return result, collection.BackupPlans().Put(tx, plan)
	}
	return result, nil
}

// runLastPass continues the run from the step that its record shows.
func (r *runner) runLastPass(ctx context.Context) error {
	if r.update.SavedOrder != nil {
		return r.finish(ctx)
	}
	if r.unverified != nil {
		return r.endEarly(ctx, r.unverified.Error())
	}
	if !r.update.Ready {
		if err := r.saveState(ctx); err != nil {
			return err
		}
		if err := r.editUpdate(ctx, func(update *skep.UpdateBackup) { update.Ready = true }); err != nil {
			return err
		}
	}
	if !r.awaitStop(ctx) {
		return r.endEarly(ctx, "the services of stack "+r.update.Stack+" have not stopped")
	}
	if err := r.awaitFirstWrites(ctx); err != nil {
		return err
	}
	if err := r.saveData(ctx); err != nil || !r.current(r.Store.Read()) {
		return err
	}
	if _, failures := r.judgeData(r.Store.Read()); len(failures) > 0 {
		return r.endEarly(ctx, strings.Join(failures, "; "))
	}
	if err := r.markDataSaved(ctx); err != nil {
		return err
	}
	return r.finish(ctx)
}

// awaitsManifestRetry waits, and reports whether the run should try its manifest again. Only the manifest gives a last pass
// its retention, and no later run can save that data.
func (r *runner) awaitsManifestRetry(ctx context.Context) bool {
	if !r.isLastPass() || !r.waits(wait{"manifest", manifestPatience}) {
		return false
	}
	select {
	case <-time.After(manifestInterval):
		return r.current(r.Store.Read())
	case <-ctx.Done():
		return false
	}
}

// awaitStop reports whether the writers have stopped in time.
func (r *runner) awaitStop(ctx context.Context) bool {
	r.await("the services of stack " + r.update.Stack + " to stop")
	hasStopped := func(s *store.Snapshot) bool {
		return coverage.UpdateBackupOfRun(coverage.Plan(s), r.number).GetWritersStopped()
	}
	waiting, stop := transfer.While(ctx, r.Store, func(s *store.Snapshot) bool { return r.current(s) && !hasStopped(s) })
	defer stop()
	select {
	case <-waiting.Done():
	case <-time.After(stopPatience):
	}
	return hasStopped(r.Store.Read())
}

// markDataSaved lets the deploy begin. The revision that it replaces stays, whatever becomes of the rest of the run.
func (r *runner) markDataSaved(ctx context.Context) error {
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if !r.current(tx.Snapshot) {
			return nil
		}
		coverage.UpdateBackupOfRun(plan, r.number).SavedOrder = r.mark.Order
		r.update.SavedOrder = r.mark.Order
		return keepRevision(tx, r.update)
	})
}

// editUpdate changes the record of the run's update, in the plan and in r.
func (r *runner) editUpdate(ctx context.Context, edit func(*skep.UpdateBackup)) error {
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if r.current(tx.Snapshot) {
			edit(coverage.UpdateBackupOfRun(plan, r.number))
			edit(r.update)
		}
		return nil
	})
}

// endEarly fails the run without a manifest, because visitors may be waiting for its result.
func (r *runner) endEarly(ctx context.Context, failure string) error {
	if ctx.Err() != nil { // the next leader continues it
		return ctx.Err()
	}
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if r.current(tx.Snapshot) {
			end(plan, failure, tx.Now())
		}
		return nil
	})
}
