package deployserver

import (
	"context"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/model"
	"skep/store"
)

// An undo is not limited by rights, because it only restores the specs that its own deploy has found. These rules keep a
// user from triggering, or inheriting, the undo of another user's deploy.

// startedByOther reports whether the caller in ctx is a restricted user who has not started r.
func (r *run) startedByOther(ctx context.Context) bool {
	caller := rights.From(ctx)
	return caller.Restricted() && caller.UserID != r.record.Caller.GetUserId()
}

// checkReturn returns an error if the caller in ctx may not cause a service to go back to a return point of r.
func (r *run) checkReturn(ctx context.Context, s *store.Snapshot, point *skep.ReturnPoint) error {
	if point.Spec == nil || !r.startedByOther(ctx) {
		return nil
	}
	return r.leader.cfg.CheckService(ctx, s, point.Spec)
}

// checkCancel returns why the caller in ctx may not cancel r.
func (r *run) checkCancel(ctx context.Context) error {
	if !r.record.Options.GetAtomic() || r.record.Phase != skep.StackDeploy_WRITING {
		return nil
	}
	s := r.leader.planner.Store.Read()
	for _, point := range pointsToUndo(s, r.record) {
		if err := r.checkReturn(ctx, s, point); err != nil {
			return model.Errorf(model.Denied, "the deploy goes on, because cancelling it would roll service %s back: %w", point.Service, err)
		}
	}
	return nil
}

// mayAttach reports whether the caller in ctx may join the running deploy r, which has the same content, instead of starting
// another deploy. Joining merges the caller's options into r.
func (r *run) mayAttach(ctx context.Context, options *skep.DeployOptions) bool {
	asksForBackup := options.GetBackup() && !options.GetBackupIsDefault()
	if asksForBackup && !r.record.Options.GetBackup() {
		return false // the caller would take it for a deploy with a backup
	}
	makesAtomic := options.GetAtomic() && !r.record.Options.GetAtomic()
	return !makesAtomic || !r.startedByOther(ctx)
}
