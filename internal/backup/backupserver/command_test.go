package backupserver_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/model"
)

const dumped = "db a data skep.backup.command=dump"

func (f *fixture) waitingFor() string {
	r, err := f.leader.GetBackupPlan(f.t.Context(), nil)
	f.must(err)
	return r.Plan.WaitingFor
}

func (f *fixture) countSteps(step string) int {
	return len(slices.DeleteFunc(f.takeSteps(), func(s string) bool { return s != step }))
}

func TestCommands(t *testing.T) {
	t.Parallel()
	configured(t, "a covered volume selects its output", dumped+"; web b files", func(f *fixture) {
		f.run(time.Hour, "data")
		f.expectResult("")
		for _, b := range coverage.Status(f.Store.Read(), time.Now()) {
			saved := b.SavedAt != nil
			if saved != (b.Name == "output:db" || b.Name == coverage.StateName) {
				f.t.Errorf("got the status %v", b)
			}
		}
	})
	configured(t, "a refused command is not sent", dumped, func(f *fixture) {
		f.fail("enter db-a", errors.New("refused"))
		f.run(time.Hour)
		if f.expectResult("the output of service db: refused"); f.countSteps("save data") > 0 {
			f.t.Error("the node was asked")
		}
	})
	configured(t, "only the list of backups has its messages", dumped, func(f *fixture) {
		f.fail("read data", errors.New("the backup command exited with status 1: hunter22"))
		f.run(time.Hour)
		f.expectResult("exited with status 1")
		if shown := fmt.Sprint(f.plan(), coverage.Status(f.Store.Read(), time.Now())); strings.Contains(shown, "hunter22") {
			f.t.Errorf("got %s", shown)
		}
		list, err := f.leader.ListBackups(f.t.Context(), &skep.ListBackupsRequest{})
		if f.must(err); !strings.Contains(list.String(), "hunter22") {
			f.t.Errorf("got %v", list)
		}
	})
}

func TestRunSaysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	configured(t, "a step", dumped, func(f *fixture) {
		f.run(midStep)
		for _, want := range []string{"the output of service db on node a", "the swarm's state"} {
			if got := f.waitingFor(); got != want {
				f.t.Errorf("got %q, want %q", got, want)
			}
			f.pass(time.Minute)
		}
		if f.pass(time.Hour); f.waitingFor() != "" {
			f.t.Errorf("an ended run waits for %s", f.waitingFor())
		}
	})
	configured(t, "a restore", one, func(f *fixture) {
		f.restore("data", skep.VolumeRestore_EXCHANGING)
		if f.run(midStep); !strings.HasPrefix(f.waitingFor(), "volume data on node a: it is being moved or restored") {
			f.t.Errorf("got %q", f.waitingFor())
		}
	})
}

func TestSaveIsRepeatedAfterARestartOfSwarmd(t *testing.T) {
	t.Parallel()
	lost := model.Errorf(model.Unknown, "the connection to its swarmd was lost")
	configured(t, "it returns", one, func(f *fixture) {
		f.fail("save data", lost)
		f.run(3*time.Minute + midStep)
		f.fail("save data", nil)
		f.pass(time.Hour)
		f.expectResult("")
	})
	configured(t, "it dies each time", one, func(f *fixture) {
		f.fail("save data", lost)
		f.run(time.Hour)
		f.expectResult("was lost")
		if got := f.countSteps("save data"); got != 4 {
			f.t.Errorf("got %d attempts", got)
		}
	})
}
