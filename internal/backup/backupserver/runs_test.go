package backupserver_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	one, two = "db a data", "db a data; web b files"
	// midStep is a time within the first step of a run.
	midStep = 30 * time.Second
)

func TestSchedule(t *testing.T) {
	t.Parallel()
	configured(t, "daily, with later stacks", one, func(f *fixture) {
		f.pass(3*time.Hour - time.Second)
		f.expectSteps()
		f.pass(time.Hour)
		f.expectSteps("save data", "state", "forget data@a swarm")
		f.expectResult("")
		f.Deploy("web b files")
		f.pass(day)
		f.expectSteps("save data", "save files", "state", "forget data@a files@b swarm")
	})
	configured(t, "one run catches up", one, func(f *fixture) {
		f.resign()
		f.pass(3*day + 12*time.Hour)
		f.lead()
		f.pass(time.Hour)
		f.expectSteps("save data", "state", "forget data@a swarm")
		if missed := f.plan().Schedule.Runs[1]; missed.Result != skep.JobRun_MISSED || missed.Times != 3 {
			f.t.Errorf("got %v", missed)
		}
	})
	configured(t, "a run of one name does not replace the scheduled one", two, func(f *fixture) {
		f.pass(3*time.Hour - midStep)
		f.run(time.Hour, "files")
		f.expectSteps("save files", "state", "forget files@b swarm", "save data", "save files", "state", "forget data@a files@b swarm")
	})
	configured(t, "a restored swarm is suspended", one, func(f *fixture) {
		f.run(midStep)
		f.resign()
		f.must(backupserver.Suspend(f.t.Context(), f.Store))
		f.lead()
		f.pass(30 * day)
		f.expectSteps("save data")
		if f.control(skep.ControlBackupsRequest_RUN) == nil || f.control(skep.ControlBackupsRequest_CHECK) == nil {
			f.t.Error("it writes to the repository")
		}
		if f.configure(); !f.plan().Schedule.Suspended {
			f.t.Error("new settings have resumed it")
		}
		f.must(f.control(skep.ControlBackupsRequest_RESUME))
		f.pass(day)
		f.expectSteps("check", "prune", "save data", "state", "forget data@a swarm")
	})
}

func TestNodesRemoveTheirLocksAfterARunHasMetOne(t *testing.T) {
	t.Parallel()
	locked := errors.New("another restic has locked the repository: it is held by PID 7 on b")
	for _, step := range []string{"state", "forget data@a swarm"} {
		configured(t, step, one, func(f *fixture) {
			nodes := f.probes.Swap(0)
			f.fail(step, locked)
			f.run(10 * time.Minute)
			f.fail(step, nil)
			for run, want := range []int32{nodes, 0} {
				f.run(10 * time.Minute)
				if got := f.probes.Swap(0); got != want || nodes == 0 {
					f.t.Errorf("run %d after the lock asked %d of %d nodes, want %d", run+1, got, nodes, want)
				}
			}
		})
	}
}

func TestRuns(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for i, step := range []string{"save data", "save files", "state", "forget data@a files@b swarm"} {
		configured(t, "a new leader repeats only "+step, two, func(f *fixture) {
			f.run(time.Duration(i)*time.Minute + midStep)
			f.resign()
			f.takeSteps()
			f.lead()
			f.pass(time.Hour)
			f.expectSteps([]string{"save data", "save files", "state", "forget data@a files@b swarm"}[min(i, 2):]...)
			f.expectResult("")
		})
	}
	for name, c := range map[string]struct {
		services string
		arrange  func(*fixture)
		// forgets lists the data whose old snapshots are removed.
		forgets, failure string
	}{
		"one volume of a pause": {"db a data log", func(f *fixture) { f.fail("read log", broken) }, "data@a swarm", "volume log: broken"},
		"a node fails":          {two, func(f *fixture) { f.fail("save data", broken) }, "files@b swarm", "volume data: node a: broken"},
		"a node is down":        {two, func(f *fixture) { f.Lose("b") }, "data@a swarm", "node b is down"},
		"a node never answers":  {one, func(f *fixture) { f.fail("save data", model.Errorf(model.Unavailable, "silent")) }, "swarm", "silent"},
		"an unpaired engine":    {"db plain data", func(*fixture) {}, "swarm", "without swarmd"},
		"the state":             {one, func(f *fixture) { f.fail("state", broken) }, "data@a", "the swarm's state: on the leader: broken"},
		"exempt data":           {one + "; web b files skep.backup=off", func(*fixture) {}, "data@a swarm", ""},
		"a command has no task": {one + " skep.backup.command=dump", func(f *fixture) {
			f.Do(func(tx *store.Tx) error { t, _ := tx.Tasks.Get("db-a"); return tx.Delete(t) })
		}, "swarm", "no task of service db is running"},
	} {
		configured(t, name, c.services, func(f *fixture) {
			c.arrange(f)
			f.run(time.Hour)
			f.expectResult(c.failure)
			if steps := f.takeSteps(); steps[len(steps)-1] != "forget "+c.forgets {
				f.t.Errorf("got the steps %q", steps)
			}
			for _, b := range coverage.Status(f.Store.Read(), time.Now()) {
				saved := b.SavedAt != nil
				if saved != slices.Contains(strings.Fields(c.forgets), b.Id) {
					f.t.Errorf("got the status %v", b)
				}
			}
		})
	}
	configured(t, "a node reconnects", one, func(f *fixture) {
		f.fail("save data", model.Errorf(model.Unavailable, "its swarmd is not connected"))
		f.run(time.Minute + midStep)
		f.fail("save data", nil)
		f.pass(time.Hour)
		f.expectResult("")
	})
	configured(t, "a failover does not hide a failure", two, func(f *fixture) {
		f.run(midStep)
		f.Lose("a")
		f.fail("save data", errors.New("the connection was lost"))
		f.pass(time.Minute)
		f.fail("save data", nil)
		f.FailOver("a", "c")
		f.pass(time.Hour)
		f.expectResult("volume data: node a went down")
		f.expectSteps("save data", "save files", "save data", "state", "forget data@c files@b swarm")
	})
	configured(t, "a named volume is released", one, func(f *fixture) {
		f.resign()
		f.run(0, "data")
		f.Do(func(tx *store.Tx) error {
			return tx.Delete(slices.Collect(tx.ResourcesOf(state.VolumeClaimKind))[0])
		})
		f.lead()
		f.pass(time.Hour)
		f.expectResult("volume data: its service or its claim has changed")
	})
	configured(t, "stop", two, func(f *fixture) {
		f.run(midStep)
		f.must(f.control(skep.ControlBackupsRequest_STOP))
		f.pass(time.Hour)
		f.expectSteps("save data")
		f.expectResult("it was stopped")
	})
	configured(t, "disable", two, func(f *fixture) {
		f.run(time.Minute + midStep)
		f.must(f.control(skep.ControlBackupsRequest_DISABLE))
		f.pass(30 * day)
		f.expectSteps("save data", "save files")
		if _, err := backupserver.Keys(f.Store.Read()); err == nil || f.plan() != nil || len(collection.DataBackups().All(f.Store.Read())) > 0 {
			f.t.Error("the swarm still knows the repository")
		}
	})
}

func TestRunMeetsRestore(t *testing.T) {
	t.Parallel()
	configured(t, "no retention, no check and no disabling", one, func(f *fixture) {
		f.restore("other", skep.VolumeRestore_FETCHING)
		f.must(f.control(skep.ControlBackupsRequest_CHECK))
		f.run(time.Hour)
		f.expectSteps("save data", "state")
		f.expectResult("")
		if f.control(skep.ControlBackupsRequest_DISABLE) == nil {
			f.t.Error("the repository was forgotten")
		}
	})
	configured(t, "a save does not span the exchange", one, func(f *fixture) {
		f.run(midStep)
		f.restore("data", skep.VolumeRestore_STOPPING)
		f.pass(10 * time.Minute)
		f.expectSteps("save data")
		f.restore("data", skep.VolumeRestore_ENDED)
		f.pass(time.Hour)
		f.expectSteps("save data", "state", "forget data@a swarm")
		f.expectResult("")
	})
	configured(t, "a restore that hangs stops no other backup", two, func(f *fixture) {
		f.restore("data", skep.VolumeRestore_EXCHANGING)
		f.run(2 * time.Hour)
		f.expectSteps("save files", "state")
		f.expectResult("volume data: it is being moved or restored")
	})
}

func TestCheck(t *testing.T) {
	t.Parallel()
	configured(t, "weekly", one, func(f *fixture) {
		for range 2 {
			f.pass(6*day + 23*time.Hour)
			if steps := f.takeSteps(); slices.Contains(steps, "check") {
				f.t.Errorf("got the steps %q", steps)
			}
			f.pass(time.Hour + 5*time.Minute)
			f.expectSteps("check", "prune")
		}
	})
	configured(t, "a damaged repository keeps all until it passes", one, func(f *fixture) {
		f.fail("check", errors.New("damaged"))
		f.must(f.control(skep.ControlBackupsRequest_CHECK))
		f.pass(12 * time.Hour)
		f.expectSteps("check", "save data", "state")
		f.fail("check", nil)
		f.pass(day)
		f.expectSteps("check", "prune", "save data", "state", "forget data@a swarm")
	})
	for name, interrupt := range map[string]func(*fixture){
		"a new leader": func(f *fixture) { f.resign(); f.lead() },
		"a restore": func(f *fixture) {
			f.restore("data", skep.VolumeRestore_FETCHING)
			f.pass(time.Second)
			f.restore("data", skep.VolumeRestore_ENDED)
		},
	} {
		configured(t, name+" is no damage", one, func(f *fixture) {
			f.must(f.control(skep.ControlBackupsRequest_CHECK))
			f.pass(midStep)
			interrupt(f)
			f.pass(time.Hour)
			if f.expectSteps("check", "check", "prune"); f.plan().CheckError != "" {
				f.t.Error(f.plan().CheckError)
			}
		})
	}
}

func TestConfigure(t *testing.T) {
	t.Parallel()
	denied := errors.New("denied")
	for name, c := range map[string]struct {
		arrange          func(*fixture)
		failure, warning string
	}{
		"a node with data":    {arrange: func(f *fixture) { f.fail("probe b", denied) }, failure: "node b: denied"},
		"a manager":           {arrange: func(f *fixture) { f.fail("probe a", denied) }, failure: "node a: denied"},
		"a node without data": {arrange: func(f *fixture) { f.fail("probe c", denied) }},
		"a node that is down": {arrange: func(f *fixture) { f.fail("probe b", denied); f.Lose("b") }, warning: "node b: denied"},
		"another folder":      {arrange: func(f *fixture) { f.fail("mount b", denied) }, failure: "finds another repository"},
		"a wrong password":    {arrange: func(f *fixture) { f.fail("probe", restic.ErrWrongPassword) }, failure: "another password"},
		"an unpaired engine":  {arrange: func(f *fixture) { f.Deploy("old plain files") }, warning: "cannot be backed up"},
	} {
		scenario(t, name, "db b data", func(f *fixture) {
			c.arrange(f)
			r := f.configure()
			says := strings.Contains(strings.Join(r.Failures, ""), c.failure) && strings.Contains(strings.Join(r.Warnings, ""), c.warning)
			stored := f.plan() != nil
			if !says || stored != (c.failure == "") {
				f.t.Errorf("got %v, and the plan %v", r, f.plan())
			}
		})
	}
	scenario(t, "an invalid setting is no reason for a new repository", one, func(f *fixture) {
		f.configure()
		f.fail("probe", restic.ErrInvalidSetting)
		if r := f.configure(); len(r.Failures) != 1 || r.Failures[0] != restic.ErrInvalidSetting.Error() {
			f.t.Errorf("got %v", r)
		}
	})
	scenario(t, "a repository is created only once", one, func(f *fixture) {
		for _, want := range []bool{true, false} {
			f.fail("probe", errors.New("there is none"))
			if r := f.configure(); r.Created != want || (r.Plan != nil) != want {
				f.t.Errorf("got %v", r)
			}
		}
	})
}
