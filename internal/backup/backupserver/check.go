package backupserver

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/transfer"
	"skep/store"
)

// maintain works on the repository between runs, and records the result. A restore, a withdrawal of access or a change
// of the keys interrupts the work, which then stays due.
func (l *Leader) maintain(
	ctx context.Context, work func(context.Context, Repository, restic.History) error, record func(*skep.BackupPlan, error, time.Time),
) error {
	keys, err := Keys(l.Store.Read())
	if err != nil {
		return err
	}
	wanted := func(s *store.Snapshot) bool {
		current, _ := Keys(s)
		return proto.Equal(current, keys) && !transfer.Restoring(s) && !withdrawalGoesFirst(coverage.Plan(s))
	}
	failure := l.while(ctx, wanted, func(ctx context.Context) error {
		h, err := l.verifyWriter(ctx, wanted)
		if err != nil {
			return err
		}
		return work(ctx, l.Open(keys.Repository), h)
	})
	return l.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if wanted(tx.Snapshot) && !errors.Is(failure, errInterrupted) {
			record(plan, failure, tx.Now())
		}
		return nil
	})
}

// check reads the next part of the repository. If that completes the check, it frees the space of removed snapshots.
// Runs can take place between the parts.
func (l *Leader) check(ctx context.Context, before *skep.BackupPlan) error {
	var sound bool
	return l.maintain(ctx, func(ctx context.Context, repository Repository, _ restic.History) error {
		if partsLeft(before) == restic.CheckParts {
			l.repair(ctx, repository)
		}
		if err := repository.Check(ctx, before.CheckPart); err != nil {
			return err
		}
		sound = true
		if partsLeft(before) > 1 {
			return nil
		}
		return l.freeSpace(ctx, repository)
	}, func(plan *skep.BackupPlan, failure error, now time.Time) { recordCheck(plan, sound, failure, now) })
}

// partsLeft returns how many parts the check must still read. Only all of them show that damage is gone.
func partsLeft(plan *skep.BackupPlan) uint32 {
	if plan.CheckPartsLeft == 0 && coverage.Damage(plan) != "" {
		return restic.CheckParts
	}
	return max(plan.CheckPartsLeft, 1)
}

// recordCheck stores the result of one part. A part that is not sound is the first that the next check reads.
func recordCheck(plan *skep.BackupPlan, sound bool, failure error, now time.Time) {
	plan.Damage = coverage.Damage(plan)
	if sound {
		plan.CheckPart = (plan.CheckPart + 1) % restic.CheckParts
		plan.CheckPartsLeft = partsLeft(plan) - 1
		if plan.CheckPartsLeft > 0 {
			return
		}
		plan.Damage, plan.RepairFrom = "", 0
	}
	plan.CheckedAt = timestamppb.New(now)
	plan.CheckError, plan.CheckDue = "", timestamppb.New(now.Add(checkInterval))
	if failure != nil {
		plan.CheckError, plan.CheckDue = clip(failure.Error()), timestamppb.New(now.Add(recheckInterval))
	}
	if !errors.Is(failure, restic.ErrDamaged) {
		return
	}
	if plan.Damage == "" || plan.DamageFoundAt == nil {
		plan.DamageFoundAt = timestamppb.New(now)
	}
	plan.Damage, plan.CheckPartsLeft = plan.CheckError, 0
}

// verifyIfDamaged verifies the snapshot that the run has made of some data, if the repository is damaged. restic does not
// store data again that its index lists, so a new snapshot can depend on a damaged file.
func (r *runner) verifyIfDamaged(ctx context.Context, dataID, hostname string) error {
	s := r.Store.Read()
	if coverage.Damage(coverage.Plan(s)) == "" {
		return nil
	}
	keys, err := Keys(s)
	if err != nil {
		return err
	}
	err = r.while(ctx, r.current, func(ctx context.Context) error {
		h, err := r.history(ctx, keys.Repository)
		if err != nil {
			return err
		}
		snapshot := r.snapshotOf(h, &skep.DataBackup{Id: dataID, Hostname: hostname})
		if snapshot == nil {
			return errors.New("the repository does not list it")
		}
		return r.Open(keys.Repository).Verify(ctx, snapshot.Id)
	})
	if err != nil {
		return fmt.Errorf("its snapshot cannot be read back: %.400s; %s", err.Error(), coverage.RepairAdvice)
	}
	return nil
}
