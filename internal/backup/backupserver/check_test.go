package backupserver_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/store"
	"skep/store/collection"
)

// request starts some work, and waits until it is done.
func (f *fixture) request(action skep.ControlBackupsRequest_Action) {
	f.t.Helper()
	f.takeSteps()
	f.must(f.control(action))
	f.pass(15 * time.Minute)
}

func (f *fixture) editPlan(edit func(*skep.BackupPlan)) {
	plan := f.plan()
	edit(plan)
	f.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
}

func (f *fixture) expectDamage(want bool) {
	f.t.Helper()
	if got := coverage.Damage(f.plan()); (got != "") != want {
		f.t.Errorf("got the damage %q, want one: %t", got, want)
	}
}

func TestDamage(t *testing.T) {
	t.Parallel()
	everything := append(slices.Repeat([]string{"check"}, restic.CheckParts), "prune")
	for part := range restic.CheckParts {
		configured(t, fmt.Sprint("is found in part ", part), one, func(f *fixture) {
			f.fail(fmt.Sprint("part ", part), restic.ErrDamaged)
			for check := range restic.CheckParts + 1 {
				f.request(skep.ControlBackupsRequest_CHECK)
				f.expectDamage(check >= part)
			}
		})
	}
	configured(t, "lasts until everything was read", one, func(f *fixture) {
		f.fail("part 5", restic.ErrDamaged)
		f.request(skep.ControlBackupsRequest_CHECK_ALL)
		f.fail("part 5", nil)
		f.fail("part 4", errors.New("no route"))
		f.request(skep.ControlBackupsRequest_CHECK)
		f.expectDamage(true)
		f.fail("part 4", nil)
		f.resign()
		f.lead()
		f.request(skep.ControlBackupsRequest_CHECK)
		f.expectSteps("check", "prune")
		f.expectDamage(false)
	})
	for _, step := range []string{"save data", "read data"} {
		configured(t, "that a node finds at "+step, one, func(f *fixture) {
			f.fail("check", errors.New("no route"))
			f.fail(step, fmt.Errorf("the backup command exited with status 1: %w: of git", restic.ErrDamaged))
			f.request(skep.ControlBackupsRequest_RUN)
			f.expectDamage(false)
			f.fail(step, fmt.Errorf("%w: pack aa", restic.ErrDamaged))
			f.request(skep.ControlBackupsRequest_RUN)
			f.expectDamage(true)
		})
	}
	configured(t, "that release 0.5.0 has found", one, func(f *fixture) {
		f.editPlan(func(p *skep.BackupPlan) { p.CheckError = "restic: repository contains errors" })
		f.request(skep.ControlBackupsRequest_CHECK)
		f.expectSteps(everything...)
		f.expectDamage(false)
	})
	configured(t, "has each backup read back, and none removed", one, func(f *fixture) {
		f.editPlan(func(p *skep.BackupPlan) { p.Damage = "a pack is lost" })
		f.fail("verify", errors.New("no such pack"))
		f.request(skep.ControlBackupsRequest_RUN)
		f.expectResult("volume data: its snapshot cannot be read back")
		if b := coverage.Result(f.Store.Read(), "data@a"); b.SavedAt != nil {
			f.t.Errorf("got %v", b)
		}
		f.fail("verify", nil)
		f.request(skep.ControlBackupsRequest_RUN)
		f.expectSteps("save data", "verify", "state", "verify")
		f.expectResult("")
		f.request(skep.ControlBackupsRequest_PRUNE)
		if f.expectSteps(); f.plan().RetentionError == "" {
			f.t.Error("the prune reports a success")
		}
	})
}

func TestPrune(t *testing.T) {
	t.Parallel()
	configured(t, "counts from the last good backup", one, func(f *fixture) {
		f.request(skep.ControlBackupsRequest_RUN)
		f.request(skep.ControlBackupsRequest_RUN)
		good := f.repository.series("data@a")[1]
		f.fail("save data", restic.ErrFull)
		f.pass(3 * day)
		f.repository.add(restic.Subject{DataID: "data@a"}, good.Method, time.Now()) // of an attempt without a result
		f.editPlan(func(p *skep.BackupPlan) { p.Keep = &skep.BackupRetention{Last: 1} })
		f.request(skep.ControlBackupsRequest_PRUNE)
		f.expectSteps("forget data@a swarm", "prune")
		if left := f.repository.series("data@a"); len(left) != 2 || left[0].Id != good.Id {
			f.t.Errorf("got %v, want %s and the later one", left, good.Id)
		}
	})
	configured(t, "waits for a restore", one, func(f *fixture) {
		f.restore("data", skep.VolumeRestore_FETCHING)
		f.request(skep.ControlBackupsRequest_PRUNE)
		f.expectSteps()
		f.restore("data", skep.VolumeRestore_ENDED)
		f.pass(time.Hour)
		f.expectSteps("forget", "prune")
	})
}
