package deploy

import (
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

func TestLimitOfASiteDependsOnWhoseImageItRuns(t *testing.T) {
	t.Parallel()
	const forEver = time.Hour
	ownCode := func(r *trial) { ServiceOf(r.record, "web").OwnCode = true }
	migrates := func(name string) func(*trial) {
		return func(r *trial) { ServiceOf(r.record, name).MayMigrate = true }
	}
	changes := func(name string, changed bool) func(*trial) {
		return func(r *trial) { ServiceOf(r.record, name).Changed = changed }
	}
	waits := func(w state.Wait) func(*trial) {
		return func(r *trial) { r.waits = map[string][]state.Wait{"web": {w}} }
	}
	writtenLimit := func(r *trial) { r.files.Services[1].Spec.Annotations.Labels[state.UpdateDeadlineLabel] = "2m" }
	type setup []func(*trial)
	for name, c := range map[string]struct {
		setup setup
		row   verdict.Row
		// byProxy is set if only the proxy shows the row.
		byProxy bool
		// failsFor is how long the site shows it. undoneAfter is 0 if the deploy succeeds.
		failsFor, undoneAfter time.Duration
	}{
		"own code answers 500":           {setup: setup{ownCode}, row: verdict.ServerError, failsFor: forEver, undoneAfter: 10 * time.Second},
		"a middleware answers 500":       {setup: setup{ownCode}, row: verdict.ServerError, byProxy: true, failsFor: forEver, undoneAfter: 30 * time.Second},
		"own code beside a new database": {setup: setup{ownCode, changes("db", true), migrates("db")}, row: verdict.ServerError, failsFor: forEver, undoneAfter: 30 * time.Second},
		"a migration answers 500":        {setup: setup{migrates("web")}, row: verdict.ServerError, failsFor: forEver, undoneAfter: 5 * time.Minute},
		"a migration answers 503":        {setup: setup{migrates("web")}, row: verdict.Unavailable, failsFor: forEver, undoneAfter: 5 * time.Minute},
		"a migration has no route":       {setup: setup{migrates("web")}, row: verdict.NoRoute, failsFor: forEver, undoneAfter: 30 * time.Second},

		// These deploys are good.
		"a short warm-up with 500":        {setup: setup{ownCode}, row: verdict.ServerError, failsFor: 5 * time.Second},
		"a busy warm-up with 500":         {setup: setup{ownCode, waits(state.Wait{Data: true, Busy: true})}, row: verdict.ServerError, failsFor: 25 * time.Second},
		"a declared warm-up with 500":     {setup: setup{ownCode, writtenLimit}, row: verdict.ServerError, failsFor: 25 * time.Second},
		"own code migrates with 500":      {setup: setup{ownCode, waits(state.Wait{Data: true, AtWork: true})}, row: verdict.ServerError, failsFor: 8 * time.Minute},
		"a warm-up with 503":              {setup: setup{ownCode}, row: verdict.Unavailable, failsFor: 55 * time.Second},
		"a busy warm-up with 503":         {setup: setup{ownCode, waits(state.Wait{Data: true, Busy: true})}, row: verdict.Unavailable, failsFor: 4 * time.Minute},
		"a declared warm-up with 503":     {setup: setup{ownCode, writtenLimit}, row: verdict.Unavailable, failsFor: 110 * time.Second},
		"a database restarts, with 500":   {setup: setup{ownCode, changes("db", true)}, row: verdict.ServerError, failsFor: 25 * time.Second},
		"a database restarts, with 503":   {setup: setup{ownCode, changes("db", true)}, row: verdict.Unavailable, failsFor: 55 * time.Second},
		"a quiet migration":               {setup: setup{migrates("web")}, row: verdict.ServerError, failsFor: 290 * time.Second},
		"a migration behind a web server": {setup: setup{changes("web", false), changes("db", true), migrates("db")}, row: verdict.Unavailable, failsFor: 290 * time.Second},
	} {
		members := []member{{name: "db", state: converged, unchanged: true}, {name: "web", state: converged}}
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.setTimeout(forEver)
			for _, apply := range c.setup {
				apply(r)
			}
			ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
			began := r.now
			r.sight = func() verdict.Sighting {
				seen := verdict.Sighting{Row: verdict.Works, Site: &skep.CheckedSite{}}
				if r.now.Sub(began) < c.failsFor {
					seen.Row, seen.TaskErrs = c.row, c.row == verdict.ServerError && !c.byProxy
				}
				return seen
			}
			passed := r.runFor(forEver)
			if c.undoneAfter == 0 {
				r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
				return
			}
			r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
			r.check(passed == c.undoneAfter || r.fatalCall > 0 && passed > c.undoneAfter, "it is undone after %s", passed)
		})
	}
}

func TestMonitorPeriodCountsTowardsTheLimitOfOwnCode(t *testing.T) {
	t.Parallel()
	r := newTrial(t, member{name: "web", status: &skep.ServiceConvergence{State: progressing, Desired: 1, Running: 1, UpToDate: 1}})
	r.handover.Complete = true
	ServiceOf(r.record, "web").OwnCode = true
	ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
	r.sight = func() verdict.Sighting {
		return verdict.Sighting{Row: verdict.ServerError, TaskErrs: true, Site: &skep.CheckedSite{}}
	}
	watched := r.runFor(tick)
	r.setState("web", converged)
	passed := watched + r.runFor(timeout)
	r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
	r.check(passed == verdict.OwnErrorLimit, "it is undone after %s", passed)
}

func TestUndoGivesSparedOwnCodeTheLimitOfTheDeploy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ownCode, dbChanged bool
		spared             []string
		revertedAfter      time.Duration
	}{
		"own code":                    {true, false, []string{"web"}, verdict.OwnErrorLimit},
		"a third-party image":         {false, false, []string{"web"}, verdict.ErrorLimit},
		"its database is reverted":    {true, true, []string{"web"}, verdict.ErrorLimit},
		"its database is spared also": {true, true, []string{"web", "db"}, verdict.ErrorLimit},
	} {
		r := newTrial(t, member{name: "db", state: converged, unchanged: !c.dbChanged}, member{name: "web", state: converged, after: "db"})
		r.setTimeout(time.Hour)
		r.makeUndo(c.spared...)
		ServiceOf(r.record, "web").OwnCode = c.ownCode
		ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
		r.sight = func() verdict.Sighting {
			return verdict.Sighting{Row: verdict.ServerError, TaskErrs: true, Site: &skep.CheckedSite{}}
		}
		r.runFor(c.revertedAfter - tick)
		r.check(ServiceOf(r.record, "web").Spared, "%s: it is reverted early", name)
		r.runFor(tick)
		r.check(!ServiceOf(r.record, "web").Spared, "%s: it is still spared", name)
	}
}
