package deploy

import (
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
)

func TestHeldVisitorsDoNotWaitForTheMonitorPeriodOfTheirSite(t *testing.T) {
	t.Parallel()
	monitored := &skep.ServiceConvergence{State: progressing, Desired: 1, Running: 1, UpToDate: 1}
	starting := &skep.ServiceConvergence{State: progressing, Desired: 2, Running: 1, UpToDate: 1}
	settled := &skep.ServiceConvergence{State: converged, Desired: 1, Running: 1, UpToDate: 1}
	for name, c := range map[string]struct {
		web, api *skep.ServiceConvergence
		row      verdict.Row
		released bool
	}{
		"the site passes":                       {web: monitored, api: settled, row: verdict.Works, released: true},
		"the site fails":                        {web: monitored, api: settled, row: verdict.NoRoute},
		"a replica is still starting":           {web: starting, api: settled, row: verdict.Works},
		"a service without a site is monitored": {web: monitored, api: monitored, row: verdict.Works},
	} {
		tryWithEachLeaderChange(t, name, []member{{name: "web", status: c.web}, {name: "api", status: c.api}}, func(r *trial) {
			r.setTimeout(time.Hour)
			ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
			r.record.Unattended = &skep.UnattendedDeploy{Held: true, Updated: []string{"api", "web"}, Sites: r.record.Sites}
			r.answer(c.row)
			r.runFor(2 * tick)
			r.check(r.record.Unattended.Held != c.released, "held is %v", r.record.Unattended.Held)
			if !c.released {
				return
			}
			r.setState("web", failed)
			r.step()
			r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
		})
	}
}

func TestHeldVisitorsWaitOnlyForTheNodeOfANeededService(t *testing.T) {
	t.Parallel()
	members := []member{{name: "web", state: converged}, {name: "other", state: skep.ServiceConvergence_STALLED, unchanged: true}}
	for name, c := range map[string]struct {
		needed []string
		held   bool
	}{
		"the site needs it": {needed: []string{"web", "other"}, held: true},
		"nothing needs it":  {needed: []string{"web"}},
	} {
		tryWithEachLeaderChange(t, name, members, func(r *trial) {
			ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
			r.record.Unattended = &skep.UnattendedDeploy{Held: true, Updated: []string{"web"}, Sites: r.record.Sites}
			r.awaitedInOutage = c.needed
			r.answer(verdict.Works)
			r.runFor(6 * tick)
			r.check(r.record.Unattended.Held == c.held, "held is %v", r.record.Unattended.Held)
		})
	}
}
