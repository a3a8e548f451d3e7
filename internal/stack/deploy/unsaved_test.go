package deploy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

func TestWhoseWritesKeepAnImage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ services, want string }{
		"a third-party image":      {"db writes=rows failed", "db: db"},
		"one that is spared":       {"db writes=rows own; web failed", "db: db"},
		"with a backup":            {"db writes=rows failed saved", ""},
		"a build":                  {"db writes=rows failed built", ""},
		"start-first":              {"app writes=files failed start-first", ""},
		"no data":                  {"app reads=files failed", ""},
		"the same image":           {"db writes=rows failed unchanged-image", ""},
		"two writers":              {"a writes=x failed; b writes=x", "a: a b, b: a b"},
		"one has not started":      {"a writes=x failed; b writes=x pulling", "a: a b, b: b"},
		"a build shares the data":  {"db writes=x; backup writes=x built failed", "db: db"},
		"the worker of a site":     {"app site writes=x image=a failed; worker image=a", "app: app, worker: app"},
		"a client of a database":   {"db writes=x image=a failed; dump image=a", "db: db"},
		"a migration":              {"app image=a failed; migrate writes=x image=a completed", "app: migrate"},
		"a new service":            {"db writes=rows new failed", ""},
		"a rename":                 {"db writes=rows removed; store writes=rows new failed", "db: store"},
		"a rename with a backup":   {"db writes=rows removed saved; store writes=rows new failed", ""},
		"a rename keeps the image": {"db writes=rows image=a removed; store writes=rows image=a new failed", ""},
	} {
		var got []string
		for _, s := range spareCase(skep.StackDeploy_FAILED, strings.Split(c.services, "; ")).Services {
			if len(s.UnsavedWriters) > 0 {
				got = append(got, s.Name+": "+strings.Join(s.UnsavedWriters, " "))
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// lackBackup makes the run an undo whose deploy has not saved the data of some services.
func (r *trial) lackBackup(names ...string) {
	r.makeUndo()
	r.setTimeout(time.Hour)
	r.record.Restores = 4
	for _, name := range names {
		s := ServiceOf(r.record, name)
		s.Action, s.UnsavedWriters = skep.StackChange_UPDATE, []string{name}
	}
}

func TestUndoWithoutABackup(t *testing.T) {
	t.Parallel()
	const advice = "'swarmctl stack rollback --to 4 app', which starts the old image on that data: it may refuse the data, or damage it"
	members := []member{{name: "db", state: converged}, {name: "web", state: converged, after: "db"}}
	scenario := func(name string, f func(r *trial)) { tryWithEachLeaderChange(t, name, members, f) }

	scenario("nothing was written", func(r *trial) {
		r.lackBackup("db")
		r.runFor(time.Hour)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
		r.expectWrites("db, web, prune collect")
	})
	scenario("it has written, and crashes", func(r *trial) {
		r.lackBackup("db")
		r.converted = []string{"db"}
		r.setStatus("db", pausedStatus())
		r.runFor(time.Hour)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_FAILED)
		r.expectWrites("web, prune")
		r.check(strings.Contains(r.record.Cause, advice) && len(r.record.Notes) == 0, "the advice is not given once")
	})
	scenario("a quiet migration outlasts the limit of the site", func(r *trial) {
		r.lackBackup("db")
		r.converted = []string{"db"}
		r.record.Sites = []*skep.AwaitedSite{{Service: "web"}}
		r.setStatus("db", startingStatus())
		r.answer(verdict.ServerError)
		r.runFor(10 * time.Minute)
		r.setState("db", converged)
		r.answer(verdict.Works)
		r.runFor(time.Minute)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
		r.check(r.writesOf("db") == 0 && strings.Contains(strings.Join(r.record.Notes, ""), advice), "got %s", r.result())
	})
	scenario("it is no last resort", func(r *trial) {
		r.lackBackup("db")
		r.converted = []string{"db"}
		r.spareTogether(ownData, "db")
		r.siteNeedsOld("db")
		r.runFor(time.Hour)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_FAILED)
		r.check(r.writesOf("db") == 0 && strings.Contains(r.record.Cause, advice), "got %s", r.result())
	})
	scenario("a broken application costs no other data", func(r *trial) {
		r.lackBackup("db", "web")
		r.converted = []string{"web"}
		r.spareTogether(ownData, "db")
		r.siteNeedsOld("web")
		r.runFor(time.Hour)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_FAILED)
		r.expectWrites("prune")
	})
	behindAPI := []member{{name: "db", state: converged}, {name: "api", state: converged, after: "db"}, {name: "web", state: converged, after: "api"}}
	for name, c := range map[string]struct {
		unsaved            []string
		converted, culprit string
		outcome            skep.StackDeploy_Outcome
		writes             string
	}{
		"a broken backend costs no data behind it": {[]string{"db", "api"}, "api", "api", skep.StackDeploy_FAILED, "web, prune"},
		"saved data behind it is a last resort":    {[]string{"api"}, "api", "db", skep.StackDeploy_SUCCEEDED, "web, db, prune collect"},
		"a kept database protects no client":       {[]string{"db", "api"}, "db", "api", skep.StackDeploy_SUCCEEDED, "web, api, prune collect"},
	} {
		tryWithEachLeaderChange(t, name, behindAPI, func(r *trial) {
			r.lackBackup(c.unsaved...)
			r.converted = []string{c.converted}
			r.spareTogether(ownData, "db")
			if c.converted == "db" {
				ServiceOf(r.record, "db").SpareReason = skep.DeployedService_UNSAVED_DATA
			}
			r.spareTogether(ownData, "api")
			r.siteNeedsOld(c.culprit)
			r.runFor(time.Hour)
			r.expect(skep.StackDeploy_ENDED, c.outcome)
			r.expectWrites(c.writes)
		})
	}
	scenario("a renamed service stays", func(r *trial) {
		r.lackBackup()
		r.converted = []string{"store"}
		r.record.Unpruned["store"] = "1"
		ServiceOf(r.record, "db").UnsavedWriters = r.converted
		r.runFor(time.Hour)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_FAILED)
		removesStore := slices.ContainsFunc(r.record.Changes, func(c *skep.StackChange) bool { return c.Name == "store" })
		r.check(r.writesOf("db") == 0 && !removesStore, "got %s", r.result())
	})
}
