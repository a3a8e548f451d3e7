package backupserver

import (
	"context"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// GetBackupPlan implements skep.DataBackupsServer.
func (l *Leader) GetBackupPlan(context.Context, *skep.GetBackupPlanRequest) (*skep.GetBackupPlanResponse, error) {
	plan := coverage.Plan(l.Store.Read())
	l.addWaiting(plan)
	if w := plan.GetWithdrawals(); w != nil {
		w.Credentials = nil // only the leader has a use for them
	}
	if plan != nil {
		plan.ReadBack = nil // it can be long, and clients poll
	}
	return &skep.GetBackupPlanResponse{Plan: plan}, nil
}

// ListBackups implements skep.DataBackupsServer.
func (l *Leader) ListBackups(context.Context, *skep.ListBackupsRequest) (*skep.ListBackupsResponse, error) {
	s := l.Store.Read()
	all := coverage.Status(s, l.Now())
	for _, b := range all {
		if full := coverage.FullError(s, b.Id); b.Error == state.WithoutCommandMessages(full) {
			b.Error = full // the guard hides it from all but admins
		}
	}
	if all != nil { // the swarm's state stays last
		all = slices.Insert(all, len(all)-1, coverage.OfRemovedServices(s, all)...)
	}
	return &skep.ListBackupsResponse{Backups: all, Configured: all != nil}, nil
}

// ListSnapshots implements skep.DataBackupsServer.
func (l *Leader) ListSnapshots(ctx context.Context, r *skep.ListSnapshotsRequest) (*skep.ListSnapshotsResponse, error) {
	all, err := l.Snapshots(ctx)
	if r.GetName() != "" {
		s := l.Store.Read()
		all = coverage.WithEarlierDumps(coverage.Items(s), coverage.WithAliases(s, all))
	}
	others := func(s *skep.BackupSnapshot) bool { return r.GetName() != "" && s.Name != r.Name }
	return &skep.ListSnapshotsResponse{Snapshots: slices.DeleteFunc(all, others)}, err
}

// Snapshots returns the whole snapshots in the repository, oldest first.
func (l *Leader) Snapshots(ctx context.Context) ([]*skep.BackupSnapshot, error) {
	keys, err := Keys(l.Store.Read())
	if err != nil {
		return nil, err
	}
	h, err := l.history(ctx, keys.Repository)
	return h.Snapshots, err
}

// ControlBackups implements skep.DataBackupsServer.
func (l *Leader) ControlBackups(ctx context.Context, r *skep.ControlBackupsRequest) (*skep.ControlBackupsResponse, error) {
	if r.GetAction() == skep.ControlBackupsRequest_RESUME {
		plan, err := l.resume(ctx)
		return &skep.ControlBackupsResponse{Plan: plan}, err
	}
	response := &skep.ControlBackupsResponse{}
	return response, l.Store.Update(ctx, func(tx *store.Tx) error {
		plan := coverage.Plan(tx.Snapshot)
		writes := r.GetAction() != skep.ControlBackupsRequest_STOP && r.GetAction() != skep.ControlBackupsRequest_DISABLE
		switch response.Plan = plan; {
		case plan == nil:
			return errNoRepository
		case writes && plan.Schedule.Suspended:
			return errSuspended(tx.Snapshot)
		}
		switch r.GetAction() {
		case skep.ControlBackupsRequest_RUN:
			if err := checkNames(tx.Snapshot, r.Names); err != nil {
				return err
			}
			if response.Busy = running(plan) != nil; response.Busy {
				return nil
			}
			start(plan, slices.Compact(slices.Sorted(slices.Values(r.Names))), tx.Now())
		case skep.ControlBackupsRequest_STOP:
			if running(plan) == nil {
				return model.Errorf(model.NotFound, "no backup is running")
			}
			running(plan).Stopped = true
			end(plan, "it was stopped", tx.Now())
		case skep.ControlBackupsRequest_CHECK:
			plan.CheckDue = timestamppb.New(tx.Now())
		case skep.ControlBackupsRequest_CHECK_ALL:
			plan.CheckDue, plan.CheckPartsLeft = timestamppb.New(tx.Now()), restic.CheckParts
		case skep.ControlBackupsRequest_PRUNE:
			plan.PruneRequested = true
		case skep.ControlBackupsRequest_DISABLE:
			return disable(tx)
		default:
			return model.Errorf(model.Invalid, "unknown action %d", r.GetAction())
		}
		return collection.BackupPlans().Put(tx, plan)
	})
}

// checkNames returns an error unless a run would save each of the names.
func checkNames(s *store.Snapshot, names []string) error {
	items := coverage.All(s)
	for _, name := range names {
		at := slices.IndexFunc(items, func(i *coverage.Item) bool { return i.Name == name })
		switch {
		case name == coverage.StateName:
		case at < 0:
			return model.Errorf(model.NotFound, "no service has its data in %.200q; 'swarmctl backup ls' lists the volumes and folders", name)
		case items[at].Off:
			return model.Errorf(model.Precondition, "%s is not backed up: %s", coverage.Title(name), items[at].Exempt())
		}
	}
	return nil
}

// disable deletes all that the swarm knows about the repository.
func disable(tx *store.Tx) error {
	if transfer.Restoring(tx.Snapshot) {
		return errRestoring
	}
	return removeAll(tx, state.BackupKeysKind, state.BackupPlanKind, state.DataBackupKind)
}

var errRestoring = model.Errorf(model.Precondition, "a restore is running: wait for it, or see 'swarmctl volume restores'")

func removeAll(tx *store.Tx, kinds ...string) error {
	for _, kind := range kinds {
		for _, r := range slices.Collect(tx.ResourcesOf(kind)) {
			if err := tx.Delete(r); err != nil {
				return err
			}
		}
	}
	return nil
}
