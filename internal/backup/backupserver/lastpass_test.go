package backupserver_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/store/revision"
)

// advancePass asks for a pass of the stack shop, and asks again after some time.
func (f *fixture) advancePass(b coverage.DeployBackup, wait time.Duration) coverage.DeployBackupResult {
	f.t.Helper()
	b.Stack = "shop"
	_, err := f.leader.BackUpForDeploy(f.t.Context(), b)
	f.must(err)
	f.pass(wait)
	result, err := f.leader.BackUpForDeploy(f.t.Context(), b)
	f.must(err)
	return result
}

func TestBackupsOfAnUnattendedUpdate(t *testing.T) {
	t.Parallel()
	running := coverage.DeployBackup{DeployID: "1", Pass: skep.UpdateBackup_LAST}
	stopped, givenUp := running, running
	stopped.WritersStopped, givenUp.Overdue = true, true

	configured(t, "the first pass is not kept as the backup of an update", shop, func(f *fixture) {
		f.addRevision(succeeded())
		result := f.advancePass(coverage.DeployBackup{DeployID: "1", Pass: skep.UpdateBackup_FIRST}, 10*time.Minute)
		saved := revision.Newest(revision.List(f.Store.Read(), "shop"))
		if !result.Done || result.Failure != "" || f.lastContext().GetUpdateOf() != "" || saved.SavedOwnData {
			f.t.Errorf("got %+v, %v and %v", result, f.lastContext(), saved)
		}
	})
	configured(t, "only the data is saved while the writers are stopped", shop, func(f *fixture) {
		if result := f.advancePass(running, 10*time.Minute); !result.Ready || result.Done {
			f.t.Fatalf("got %+v", result)
		}
		f.expectSteps("state")
		if result := f.advancePass(stopped, time.Minute+midStep); result.SavedOrder == nil || result.Done {
			f.t.Fatalf("got %+v", result)
		}
		f.resign()
		f.lead()
		result := f.advancePass(stopped, 10*time.Minute)
		if saves := strings.Count(strings.Join(f.takeSteps(), ","), "save"); saves != 1 {
			f.t.Errorf("the data was saved %d times", saves)
		}
		if !result.Done || result.Failure != "" || !f.lastContext().GetUnattended() {
			f.t.Errorf("got %+v and %v", result, f.lastContext())
		}
	})
	configured(t, "a failure is reported at once", shop, func(f *fixture) {
		f.advancePass(running, 10*time.Minute)
		f.fail("read data", errors.New("broken"))
		if result := f.advancePass(stopped, time.Minute+midStep); !strings.Contains(result.Failure, "broken") || result.SavedOrder != nil {
			f.t.Errorf("got %+v", result)
		}
	})
	configured(t, "a manifest that fails at first costs no retention", shop, func(f *fixture) {
		f.addRevision(succeeded())
		f.advancePass(running, 10*time.Minute)
		f.fail("manifest", errors.New("the storage is down"))
		result := f.advancePass(stopped, 20*time.Minute)
		if saved := revision.Newest(revision.List(f.Store.Read(), "shop")); result.SavedOrder == nil || saved.SavedUnattendedAt == nil {
			f.t.Errorf("got %+v and %v", result, saved)
		}
		f.fail("manifest", nil)
		if result := f.advancePass(stopped, 10*time.Minute); !result.Done || result.Failure != "" || !f.lastContext().GetUnattended() {
			f.t.Errorf("got %+v and %v", result, f.lastContext())
		}
	})
	configured(t, "a manifest that always fails frees the repository", shop, func(f *fixture) {
		f.advancePass(running, 10*time.Minute)
		f.fail("manifest", errors.New("the storage is down"))
		f.advancePass(stopped, 2*time.Hour)
		f.expectResult("the storage is down")
	})
	configured(t, "the first pass does not count files as a dump", shop, func(f *fixture) {
		f.addRevision(succeeded())
		if result := f.advancePass(coverage.DeployBackup{DeployID: "1", Pass: skep.UpdateBackup_FIRST}, time.Hour); result.DumpTime != 0 {
			f.t.Errorf("without a dump, got %+v", result)
		}
	})
	configured(t, "the first pass measures a dump", "db a data"+inShop+" "+state.BackupCommandLabel+"=dump; web a files"+inShop, func(f *fixture) {
		f.addRevision(succeeded())
		if result := f.advancePass(coverage.DeployBackup{DeployID: "2", Pass: skep.UpdateBackup_FIRST}, time.Hour); result.DumpTime != time.Minute {
			f.t.Errorf("got %+v", result)
		}
	})
	configured(t, "a pass that is given up or forgotten frees the repository", shop, func(f *fixture) {
		f.advancePass(running, 10*time.Minute)
		f.advancePass(givenUp, time.Second)
		f.expectResult("its update was given up")
		f.advancePass(coverage.DeployBackup{DeployID: "2", Pass: skep.UpdateBackup_LAST}, time.Hour)
		f.expectResult("have not stopped")
	})
	configured(t, "no run begins once the writers have stopped", shop, func(f *fixture) {
		if result := f.advancePass(stopped, time.Hour); result.Failure == "" {
			f.t.Errorf("got %+v", result)
		}
		f.expectSteps()
	})
	configured(t, "daily backups and their revisions stay for 30 days", shop, func(f *fixture) {
		f.hurried.Store(true)
		for i := range 33 {
			f.addRevision(succeeded())
			f.advancePass(coverage.DeployBackup{DeployID: fmt.Sprint(i), Pass: skep.UpdateBackup_LAST}, time.Minute)
			f.advancePass(coverage.DeployBackup{DeployID: fmt.Sprint(i), Pass: skep.UpdateBackup_LAST, WritersStopped: true}, day)
		}
		var backups int
		for _, s := range f.repository.series("data@a") {
			if s.Context.GetUnattended() {
				backups++
			}
		}
		if revisions := len(revision.All(f.Store.Read(), "shop")); backups < 29 || backups > 31 || revisions != 30 {
			f.t.Errorf("%d backups and %d revisions are kept", backups, revisions)
		}
	})
}
