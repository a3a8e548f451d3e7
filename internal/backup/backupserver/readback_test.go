package backupserver_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
)

// ListFiles lists one file, which is the number of snapshots made so far.
func (f *fixture) ListFiles(context.Context) ([]uint32, error) {
	f.repository.mu.Lock()
	defer f.repository.mu.Unlock()
	return []uint32{uint32(f.repository.made)}, f.fault("list files")
}

// ReadBack is a step only in the tests that ask for that.
func (f *fixture) ReadBack(ctx context.Context, earlier []uint32) error {
	if !f.readsBackSlowly.Load() {
		return nil
	}
	return f.step(ctx, fmt.Sprint("read back after ", earlier[0]))
}

func (f *fixture) Repair(ctx context.Context, from *skep.BackupMark) error {
	return f.step(ctx, fmt.Sprint("repair from ", from.Sequence))
}

func TestReadBack(t *testing.T) {
	t.Parallel()
	const readBack, notKept = "read back after 0", "the storage has not kept a file"
	damage := fmt.Errorf("%w: pack aa", restic.ErrDamaged)
	fullCheck := append(slices.Repeat([]string{"check"}, restic.CheckParts), "prune")
	reading := func(name, services string, run func(*fixture)) {
		configured(t, name, services, func(f *fixture) {
			f.readsBackSlowly.Store(true)
			run(f)
		})
	}
	reading("finds damage, which the check repairs", one, func(f *fixture) {
		f.fail(readBack, damage)
		f.run(time.Hour)
		f.expectSteps(append([]string{"save data", "state", readBack, "repair from 1"}, fullCheck...)...)
		f.expectResult(notKept)
		if b := coverage.Result(f.Store.Read(), "data@a"); b.SavedAt != nil {
			f.t.Errorf("got %v", b)
		}
		f.expectDamage(false)
		f.request(skep.ControlBackupsRequest_CHECK_ALL)
		f.expectSteps(fullCheck...)
	})
	for cause, attempts := range map[error]int{errors.New("no route"): 1, restic.ErrAppendOnly: 0} {
		reading("after a repair has failed with "+cause.Error(), one, func(f *fixture) {
			f.fail(readBack, damage)
			f.fail("repair from 1", cause)
			f.fail("part 0", damage)
			f.run(time.Hour)
			f.expectDamage(true)
			f.request(skep.ControlBackupsRequest_CHECK)
			f.expectSteps(append(slices.Repeat([]string{"repair from 1"}, attempts), "check")...)
		})
	}
	for _, step := range []string{readBack, "list files"} {
		reading("leaves the run good after a refusal of "+step, one, func(f *fixture) {
			f.fail(step, errors.New("403"))
			f.run(time.Hour)
			f.expectResult("")
			f.expectDamage(false)
		})
	}
	reading("covers what an earlier leader has added", one, func(f *fixture) {
		f.run(time.Minute + midStep)
		f.resign()
		f.lead()
		f.pass(time.Hour)
		f.expectSteps("save data", "state", "state", readBack, "forget data@a swarm")
	})
	reading("follows a run that was stopped", one, func(f *fixture) {
		f.run(time.Minute + midStep)
		f.must(f.control(skep.ControlBackupsRequest_STOP))
		f.pass(time.Hour)
		f.expectSteps("save data", "state", readBack)
	})
	reading("follows the run of a deploy", shop, func(f *fixture) {
		f.fail(readBack, damage)
		f.expectBackUp("1", "waits")
		f.pass(3*time.Minute + midStep)
		f.expectBackUp("1", "done")
		f.expectResult("")
		f.pass(time.Minute)
		f.expectResult(notKept)
		f.expectDamage(true)
		if b := coverage.Result(f.Store.Read(), "data@a"); b.Error == "" {
			f.t.Errorf("got %v", b)
		}
	})
	reading("gives way to a deploy", shop, func(f *fixture) {
		f.run(2*time.Minute + midStep)
		f.expectBackUp("1", "waits")
		f.pass(time.Minute + 5*time.Second) // for the retention
		f.expectResult("")
		f.takeSteps()
		f.backUp("1")
		f.expectSteps("save data files", "state", "forget data@a files@a swarm", readBack)
	})
	configured(t, "precedes the removal of the last good snapshot", shop, func(f *fixture) {
		f.editPlan(func(p *skep.BackupPlan) { p.Keep = &skep.BackupRetention{Last: 1} })
		f.run(time.Hour)
		before := f.repository.series("data@a")[0]
		f.backUp("1")
		if left := f.repository.series("data@a"); left[0].Id != before.Id {
			f.t.Errorf("got %v, want %s among them", left, before.Id)
		}
	})
}
