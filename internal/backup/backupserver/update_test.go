package backupserver_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/model"
	"skep/store/revision"
)

const (
	inBlog      = " " + model.StackLabel + "=blog"
	shopAndBlog = shop + "; wiki b pages" + inBlog
)

// expectBackUp asks for the backup of the stack shop for a deploy. want is "done", "waits" or a part of the error.
func (f *fixture) expectBackUp(deployID, want string) {
	f.t.Helper()
	result, err := f.leader.BackUpForDeploy(f.t.Context(), coverage.DeployBackup{Stack: "shop", DeployID: deployID})
	done := result.Done
	got := map[bool]string{true: "done", false: "waits"}[done]
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) || done && want != "done" {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

// backUp makes the backup for a deploy, and returns the ID of its snapshot of the volume data.
func (f *fixture) backUp(deployID string) string {
	f.t.Helper()
	f.expectBackUp(deployID, "waits")
	f.pass(10 * time.Minute)
	f.expectBackUp(deployID, "done")
	series := f.repository.series("data@a")
	return series[len(series)-1].Id
}

func TestBackupForADeploy(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	configured(t, "saves only that stack", shopAndBlog, func(f *fixture) {
		f.fail("save pages", broken)
		f.setNodes(node{size: 5})
		f.backUp("1")
		f.expectSteps("save data files", "state", "forget data@a files@a swarm")
		if got := f.lastContext().GetUpdateOf(); got != "shop" {
			f.t.Errorf("the snapshot is for the update of %q", got)
		}
		if other := coverage.Result(f.Store.Read(), "pages@b"); other.SavedAt != nil || other.Run != 0 {
			f.t.Errorf("the other stack has the result %v", other)
		}
		if update := coverage.UpdateBackup(f.plan(), "1"); update.SizeBytes != 10 {
			f.t.Errorf("got %v", update)
		}
	})
	configured(t, "leaves out a volume that it borrows, and the data beside it", shop+"; web2 a blog_pages:ro"+inShop+"; wiki a blog_pages more"+inBlog,
		func(f *fixture) {
			f.backUp("1")
			f.expectSteps("save data files", "state", "forget data@a files@a swarm")
		})
	configured(t, "does not replace the scheduled run", shopAndBlog, func(f *fixture) {
		f.pass(3*time.Hour - midStep)
		f.backUp("1")
		if steps := f.takeSteps(); !slices.Contains(steps, "save pages") {
			f.t.Errorf("got the steps %q", steps)
		}
	})
	configured(t, "follows a run that is in progress", shopAndBlog, func(f *fixture) {
		f.fail("save pages", broken)
		f.run(midStep)
		f.expectBackUp("1", "waits")
		f.pass(time.Hour)
		f.takeSteps()
		f.backUp("1")
		f.expectSteps("save data files", "state", "forget data@a files@a swarm")
	})
	configured(t, "continues under a new leader", shopAndBlog, func(f *fixture) {
		f.expectBackUp("1", "waits")
		f.pass(time.Minute + midStep)
		f.resign()
		f.lead()
		f.backUp("1")
		f.expectSteps("save data files", "state", "state", "forget data@a files@a swarm")
		if got := f.lastContext().GetUpdateOf(); got != "shop" {
			f.t.Errorf("the snapshot is for the update of %q", got)
		}
	})
	configured(t, "is made again if another deploy has come between", shop, func(f *fixture) {
		first := f.backUp("1")
		f.addRevision(succeeded())
		if f.backUp("1") == first {
			f.t.Error("the deploy has the backup of the revision before")
		}
	})
	configured(t, "keeps its revision", shop, func(f *fixture) {
		f.addRevision(succeeded())
		saved := revision.Newest(revision.List(f.Store.Read(), "shop")).Number
		f.backUp("1")
		for range revision.Kept {
			f.pass(time.Second)
			f.addRevision(succeeded())
		}
		if oldest := revision.All(f.Store.Read(), "shop")[0]; oldest.Number != saved || !oldest.SavedOwnData {
			f.t.Errorf("the oldest revision is %v, want %d", oldest, saved)
		}
	})
	configured(t, "records edited settings", "db a data /srv/conf:ro /srv/other:ro skep.backup.paths=/srv/conf,/srv/other"+inShop, func(f *fixture) {
		f.fail("edited /srv/conf", broken)
		f.backUp("1")
		var got []string
		for _, s := range f.repository.history().Snapshots {
			for _, path := range s.Context.GetEditedPaths() {
				got = append(got, path+" in "+s.Name)
			}
		}
		if !slices.Equal(got, []string{"/srv/conf in /srv/conf"}) {
			f.t.Errorf("got %q", got)
		}
	})
	configured(t, "does not need the swarm's state", shop, func(f *fixture) {
		f.fail("state", broken)
		f.backUp("1")
		f.expectResult("the swarm's state: on the leader: broken")
	})
	configured(t, "has nothing to do without data", "web a"+inShop+"; wiki b pages"+inBlog, func(f *fixture) {
		f.expectBackUp("1", "done")
		f.pass(time.Hour)
		f.expectSteps()
	})
	for _, step := range []string{"read files", "store files", "manifest", "list"} {
		configured(t, "fails with "+step, shop, func(f *fixture) {
			f.fail(step, broken)
			f.expectBackUp("1", "waits")
			f.pass(time.Hour)
			f.expectBackUp("1", "the backup of stack shop failed")
			if slices.ContainsFunc(f.repository.history().Snapshots, func(s *skep.BackupSnapshot) bool { return s.Context.GetUpdateOf() != "" }) {
				f.t.Error("a part of the stack counts as the backup for its update")
			}
		})
	}
	configured(t, "fails if it is stopped", shop, func(f *fixture) {
		f.expectBackUp("1", "waits")
		f.must(f.control(skep.ControlBackupsRequest_STOP))
		f.expectBackUp("1", "failed: it was stopped")
	})
}

// askByDefault asks for the backup of the stack shop that a deploy makes by default.
func (f *fixture) askByDefault(deployID string, overdue bool) coverage.DeployBackupResult {
	f.t.Helper()
	result, err := f.leader.BackUpForDeploy(f.t.Context(), coverage.DeployBackup{Stack: "shop", DeployID: deployID, ByDefault: true, Overdue: overdue})
	f.must(err)
	return result
}

func TestDefaultBackupForADeploy(t *testing.T) {
	t.Parallel()
	expectNone := func(f *fixture, result coverage.DeployBackupResult, reason string) {
		f.t.Helper()
		if !result.Done || len(result.Services) > 0 || !strings.Contains(result.Failure, reason) {
			f.t.Errorf("got %+v, want the failure %q", result, reason)
		}
	}
	configured(t, "names the saved services", "db a data"+inShop+"; cache a keys "+state.BackupLabel+"=off"+inShop, func(f *fixture) {
		f.askByDefault("1", false)
		f.pass(10 * time.Minute)
		if result := f.askByDefault("1", true); !slices.Equal(result.Services, []string{"db"}) || result.Failure != "" {
			f.t.Errorf("got %+v", result)
		}
	})
	configured(t, "lets the deploy go on if it fails", shop, func(f *fixture) {
		f.fail("store files", errors.New("broken"))
		f.askByDefault("1", false)
		f.pass(time.Hour)
		expectNone(f, f.askByDefault("1", false), "the backup of stack shop failed")
	})
	configured(t, "is cancelled once it is overdue", shop, func(f *fixture) {
		f.askByDefault("1", false)
		expectNone(f, f.askByDefault("1", true), "was cancelled")
		expectNone(f, f.askByDefault("1", true), "was cancelled") // the client repeats its request
	})
	configured(t, "does not cancel another run", shopAndBlog, func(f *fixture) {
		f.run(midStep)
		expectNone(f, f.askByDefault("1", true), "another backup")
		if run := f.plan().Schedule.Runs[len(f.plan().Schedule.Runs)-1]; run.Result != skep.JobRun_RUNNING {
			f.t.Errorf("the other run is %v", run)
		}
	})
	configured(t, "displaces none that was asked for", shop, func(f *fixture) {
		f.hurried.Store(true)
		f.addRevision(succeeded())
		saved := revision.Newest(revision.List(f.Store.Read(), "shop")).Number
		requested := f.backUp("requested")
		for i := range revision.Kept + 1 {
			f.addRevision(succeeded())
			f.askByDefault(fmt.Sprint(i), false)
			f.pass(10 * time.Minute)
		}
		if !slices.ContainsFunc(f.repository.series("data@a"), func(s *skep.BackupSnapshot) bool { return s.Id == requested }) {
			f.t.Error("its snapshot is gone")
		}
		if oldest := revision.All(f.Store.Read(), "shop")[0]; oldest.Number != saved {
			f.t.Errorf("the oldest revision is %v, want %d", oldest, saved)
		}
	})
}

func TestBackupForADeployIsRefused(t *testing.T) {
	t.Parallel()
	expect := func(f *fixture, want string) {
		f.t.Helper()
		f.expectBackUp("1", want)
		if _, err := f.leader.CheckUpdateBackup(f.t.Context(), &skep.CheckUpdateBackupRequest{Stack: "shop"}); !strings.Contains(fmt.Sprint(err), want) {
			f.t.Errorf("the check has the result %v, want %q", err, want)
		}
		f.expectSteps()
	}
	scenario(t, "without a repository", shop, func(f *fixture) { expect(f, "swarmctl backup init") })
	configured(t, "in a restored swarm", shop, func(f *fixture) {
		f.must(backupserver.Suspend(f.t.Context(), f.Store))
		expect(f, "swarmctl backup resume")
	})
	configured(t, "for a folder without a label", shop+"; media a /srv/media"+inShop, func(f *fixture) {
		expect(f, "deploy new labels first: with the old tags")
	})
	configured(t, "if labels exclude all data", "db a data "+state.BackupLabel+"=off"+inShop, func(f *fixture) {
		expect(f, "exclude all of its data")
	})
	configured(t, "but not for the folder of another stack", shop+"; media a /srv/media"+inBlog, func(f *fixture) { f.backUp("1") })
}

func TestRetentionKeepsTheBackupsForUpdates(t *testing.T) {
	t.Parallel()
	kept := func(f *fixture, ids []string) (found []bool) {
		for _, id := range ids {
			found = append(found, slices.ContainsFunc(f.repository.series("data@a"), func(s *skep.BackupSnapshot) bool {
				return s.Id == id && s.Context.GetUpdateOf() == "shop" // which takes its manifest too
			}))
		}
		return found
	}
	for name, c := range map[string]struct {
		undo skep.StackRevision_Outcome
		want []bool
	}{
		"the last three":                   {skep.StackRevision_SUCCEEDED, []bool{false, false, true, true, true}},
		"and the one before a failed undo": {skep.StackRevision_FAILED, []bool{true, false, true, true, true}},
	} {
		configured(t, name, shopAndBlog, func(f *fixture) {
			f.hurried.Store(true)
			f.addRevision(succeeded())
			var ids []string
			for attempt := range c.want {
				ids = append(ids, f.backUp(fmt.Sprint(attempt)))
				f.failUpdate(c.undo)
			}
			for _, deployID := range []string{"a", "b", "c"} { // the updates of another stack do not count
				_, err := f.leader.BackUpForDeploy(f.t.Context(), coverage.DeployBackup{Stack: "blog", DeployID: deployID})
				f.must(err)
				f.pass(time.Minute)
			}
			f.pass(29 * day)
			if got := kept(f, ids); !slices.Equal(got, c.want) {
				f.t.Errorf("after 29 days, got %v, want %v", got, c.want)
			}
			f.pass(2 * day)
			if got := kept(f, ids); slices.Contains(got, true) {
				f.t.Errorf("after 31 days, got %v", got)
			}
		})
	}
}
