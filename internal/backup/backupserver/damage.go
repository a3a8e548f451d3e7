package backupserver

import (
	"context"
	"log/slog"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/swarmds"
)

// DamageRecorder stores the damage that any call of restic finds, on the leader or on a node.
type DamageRecorder struct {
	Store *store.Store
	Log   *slog.Logger
}

// Record stores the damage that the text of a failure reports, if any. It makes a check due, which reads all data.
func (d DamageRecorder) Record(ctx context.Context, in *skep.BackupRepository, failure string) {
	damage := restic.DamageIn(state.WithoutCommandMessages(failure))
	if damage == "" {
		return
	}
	err := (&Leader{Store: d.Store}).editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		keys, err := Keys(tx.Snapshot)
		if err != nil {
			return err
		}
		isCurrent := keys.Repository.GetLocation() == in.GetLocation()
		if isCurrent && coverage.Damage(plan) == "" {
			noteDamage(plan, damage, tx.Now())
		}
		return nil
	})
	if err != nil {
		d.Log.WarnContext(ctx, "failed to record damage in the backup repository", slog.String("damage", damage), slog.Any("error", err))
	}
}

// noteDamage records new damage, and makes a check of all data due.
func noteDamage(plan *skep.BackupPlan, damage string, now time.Time) {
	plan.Damage = clip(damage)
	plan.DamageFoundAt = timestamppb.New(now)
	plan.CheckDue = timestamppb.New(now)
	plan.CheckPartsLeft = 0
}

// Watching returns an ask that records the damage in the replies of nodes.
func (d DamageRecorder) Watching(ask swarmds.Ask) swarmds.Ask {
	return func(ctx context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
		reply, err := ask(ctx, m, message)
		repository := message.GetBackup().GetRepository()
		if err != nil {
			d.Record(ctx, repository, err.Error())
		}
		for _, result := range reply.GetBackup().GetSaved() {
			d.Record(ctx, repository, result.Error)
		}
		return reply, err
	}
}
