package deploy

import (
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/verdict"
)

const (
	ownData   = skep.DeployedService_OWN_DATA
	inGroup   = skep.DeployedService_GROUP
	probation = skep.DeployedService_PROBATION
	starting  = skep.DeployedService_STARTING
)

// spareTogether makes the run an undo that spares a group.
func (r *trial) spareTogether(reason skep.DeployedService_SpareReason, names ...string) {
	r.makeUndo(names...)
	for _, name := range names {
		s := ServiceOf(r.record, name)
		s.SpareReason, s.SpareGroup = reason, names[0]
	}
}

// siteNeedsOld gives the service web a site that fails until the undo has written the named service.
func (r *trial) siteNeedsOld(name string) {
	r.record.Sites = []*skep.AwaitedSite{{Service: "web"}}
	r.sight = func() verdict.Sighting {
		row := verdict.ServerError
		if r.writesOf(name) > 0 {
			row = verdict.Works
		}
		return verdict.Sighting{Row: row, Site: &skep.CheckedSite{}}
	}
}

func (r *trial) setStatus(name string, status *skep.ServiceConvergence) {
	r.members[name] = member{status: status}
}

func startingStatus() *skep.ServiceConvergence {
	return &skep.ServiceConvergence{State: progressing, Desired: 1, Starting: 1}
}

func pausedStatus() *skep.ServiceConvergence {
	return &skep.ServiceConvergence{State: failed, Desired: 1, Update: &api.UpdateStatus{State: api.UpdateStatus_PAUSED}}
}

func TestProbation(t *testing.T) {
	t.Parallel()
	const resumed = "cache, resume:web, resume:worker"
	members := []member{{name: "cache", state: converged}, {name: "web", state: converged, after: "cache"}, {name: "worker", state: converged}}
	for name, c := range map[string]struct {
		culprit string
		worker  *skep.ServiceConvergence
		takes   time.Duration
		writes  string
	}{
		"the cache was at fault":       {culprit: "cache", writes: resumed},
		"the application was":          {culprit: "web", takes: verdict.ErrorLimit, writes: resumed + ", web, worker"},
		"the worker fails again":       {culprit: "cache", worker: pausedStatus(), writes: resumed + ", web, worker"},
		"the worker never gets to run": {culprit: "cache", worker: startingStatus(), takes: timeout, writes: resumed + ", web, worker"},
	} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.spareTogether(probation, "web", "worker")
			r.siteNeedsOld(c.culprit)
			if c.worker != nil {
				r.setStatus("worker", c.worker)
			}
			passed := r.runFor(3 * timeout)
			writes, _, _ := strings.Cut(r.writes(), ", prune")
			r.check(writes == c.writes, "got the writes %q, want %q", r.writes(), c.writes)
			r.check(passed >= c.takes && (r.fatalCall > 0 || passed <= c.takes+2*tick), "it took %v, want %v", passed, c.takes)
		})
	}
}

func TestProbationBeginsOnceTheOthersAreBack(t *testing.T) {
	t.Parallel()
	members := []member{{name: "cache", state: progressing}, {name: "web", state: converged}, {name: "front", state: progressing, after: "web"}}
	tryWithEachLeaderChange(t, "a slow cache", members, func(r *trial) {
		r.setTimeout(time.Hour)
		r.spareTogether(probation, "web")
		r.siteNeedsOld("web")
		r.runFor(5 * time.Minute)
		r.expectWrites("cache, front")
		r.setState("cache", converged) // front may be waiting for the application, so it delays nothing
		r.runFor(3 * verdict.ErrorLimit)
		r.expectWrites("cache, front, resume:web, web")
	})
}

func TestNewerDeployLeavesNoProbationOpen(t *testing.T) {
	t.Parallel()
	members := []member{{name: "cache", state: progressing}, {name: "web", state: converged}}
	for culprit, want := range map[string]string{"cache": "cache, resume:web, prune", "web": "cache, resume:web, web, prune"} {
		tryWithEachLeaderChange(t, culprit, members, func(r *trial) {
			r.spareTogether(probation, "web")
			r.siteNeedsOld(culprit)
			r.step()
			r.lead(func() error {
				r.run.Hurry("a newer deploy has taken over", r.now)
				return r.run.Save(t.Context(), r)
			})
			r.runFor(3 * verdict.ErrorLimit)
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUPERSEDED)
			r.expectWrites(want)
		})
	}
}

func TestLastResortLeavesADatabaseThatStarts(t *testing.T) {
	t.Parallel()
	const advice = "run 'swarmctl stack rollback --to 4 app'"
	members := []member{{name: "db", status: startingStatus()}, {name: "web", state: converged, after: "db"}}
	for name, c := range map[string]struct {
		then    *skep.ServiceConvergence
		outcome skep.StackDeploy_Outcome
		writes  string
	}{
		"it keeps starting":            {startingStatus(), skep.StackDeploy_TIMED_OUT, "prune"},
		"it is ready, but of no use":   {&skep.ServiceConvergence{State: converged}, skep.StackDeploy_SUCCEEDED, "web, db, prune collect"},
		"it fails, and returns itself": {pausedStatus(), skep.StackDeploy_FAILED, "db, prune"},
	} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.setTimeout(3 * time.Minute)
			r.record.Restores = 4
			r.spareTogether(starting, "db")
			r.spareTogether(ownData, "web")
			r.siteNeedsOld("db")
			r.runFor(2 * time.Minute)
			r.expectWrites("")
			db := ServiceOf(r.run.Report(), "db")
			r.check(strings.HasSuffix(db.Text, advice) && !db.Finished, "got the progress %v", db)

			r.setStatus("db", c.then)
			r.runFor(time.Hour)
			r.expectWrites(c.writes)
			r.expect(skep.StackDeploy_ENDED, c.outcome)
			advises := strings.Contains(strings.Join(r.record.Notes, "\n"), advice)
			r.check(advises == (c.outcome == skep.StackDeploy_TIMED_OUT), "got the notes %q", r.record.Notes)
		})
	}
}

func TestGuestRevertsNoOwnerThatStarts(t *testing.T) {
	t.Parallel()
	tryWithEachLeaderChange(t, "a cancellation", []member{{name: "vpn", status: startingStatus()}, {name: "app", state: failed}}, func(r *trial) {
		r.spareTogether(starting, "vpn")
		ServiceOf(r.record, "vpn").WorkingClients = map[string]string{"app": "app"}
		r.runFor(3 * timeout)
		r.expectWrites("app, prune")
	})
}

func TestOrderOfTheLastResort(t *testing.T) {
	t.Parallel()
	type groups map[string]skep.DeployedService_SpareReason
	for name, c := range map[string]struct {
		groups groups
		// dependsOn has one dependency for each service.
		dependsOn map[string]string
		want      string
	}{
		"shared data before own data": {groups{"php cron": inGroup, "db": ownData}, nil, "php, cron, db"},
		"a database with a sidecar":   {groups{"php": ownData, "db": inGroup}, map[string]string{"php": "db"}, "php, db"},
		"the site's service first":    {groups{"web": ownData, "db": inGroup}, nil, "web, db"},
		"a sidecar without a port":    {groups{"backup": inGroup, "php": ownData, "db": ownData}, map[string]string{"php": "db"}, "php, db"},
		"groups that need each other": {groups{"php cron": inGroup, "db": inGroup}, map[string]string{"php": "db", "db": "cron"}, "cron, db, php"},
	} {
		var members []member
		for _, service := range []string{"backup", "php", "cron", "db", "web"} {
			for group := range c.groups {
				if strings.Contains(group, service) {
					members = append(members, member{name: service, state: converged, after: c.dependsOn[service]})
				}
			}
		}
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.setTimeout(time.Hour)
			r.record.Portless = []string{"backup", "cron"}
			for group, reason := range c.groups {
				r.spareTogether(reason, strings.Fields(group)...)
			}
			r.siteNeedsOld("db")
			r.runFor(time.Hour)
			r.expectWrites(c.want + ", prune collect")
		})
	}
}

func TestLastResortOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	members := []member{{name: "php", state: converged}, {name: "other", state: progressing}}
	for portless, want := range map[string]string{"other": "other, php, prune", "none": "other, prune"} {
		tryWithEachLeaderChange(t, portless, members, func(r *trial) {
			r.record.Portless = []string{portless}
			r.spareTogether(inGroup, "php")
			r.siteNeedsOld("php")
			r.runFor(5 * timeout)
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_TIMED_OUT)
			r.expectWrites(want)
		})
	}
}

func TestUndoSparesAnImageThatStartsBeforeItsWrite(t *testing.T) {
	t.Parallel()
	members := []member{{name: "cache", state: progressing}, {name: "db", state: progressing, after: "cache"}}
	for name, c := range map[string]struct {
		reason skep.DeployedService_SpareReason
		then   *skep.ServiceConvergence
		spared bool
	}{
		"it starts after a cancellation": {starting, startingStatus(), true},
		"it starts after a failure":      {inGroup, startingStatus(), false},
		"it is ready":                    {inGroup, &skep.ServiceConvergence{State: converged, UpToDate: 1}, true},
	} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			r.makeUndo()
			db := ServiceOf(r.record, "db")
			db.MayBeSpared, db.SpareReason, db.SpareGroup = true, c.reason, "db"
			r.step()
			r.setStatus("db", c.then)
			r.setState("cache", converged)
			r.step()
			r.check((r.writesOf("db") == 0) == c.spared, "got %s", r.result())
		})
	}
}
