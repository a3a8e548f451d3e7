package deploy

import (
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/health/site"
)

func TestSiteDecidesAnAtomicDeploy(t *testing.T) {
	t.Parallel()
	broken := site.Verdict{Failure: "502"}
	for name, test := range map[string]struct {
		web                 member
		verdict             site.Verdict
		owed, fails, undone bool
	}{
		"it works":                        {},
		"it cannot be checked":            {verdict: site.Verdict{Note: "no proxy"}},
		"it breaks":                       {verdict: broken, fails: true, undone: true},
		"its dependency breaks it":        {web: member{unchanged: true, after: "app"}, verdict: broken, fails: true, undone: true},
		"it lacks depends_on":             {web: member{unchanged: true}, verdict: broken, fails: true, undone: true},
		"an earlier deploy has broken it": {web: member{unchanged: true}, verdict: broken, owed: true, fails: true},
	} {
		test.web.name, test.web.state = "web", converged
		swarm, files, plan := newStack([]member{{name: "app", state: converged, unchanged: test.owed}, test.web})
		now := func() time.Time { return time.Unix(1e9, 0) }
		record := NewRecord("id", files, &skep.DeployOptions{Atomic: true}, plan, now().Add(timeout))
		run, sites := Resume(record, files), []*skep.AwaitedSite{{Service: "web", Host: "shop.example"}}
		if test.owed {
			run.ExpectSites(nil, sites)
		} else {
			run.ExpectSites(sites, nil)
		}
		run.Advance(t.Context(), swarm, now)
		run = Resume(record, files) // a new leader
		run.Advance(t.Context(), swarm, now)
		if run.AwaitsSites() {
			run.JudgeSites([]site.Verdict{test.verdict})
			run.Advance(t.Context(), swarm, now)
		}
		failed, undone := RevisionOutcome(record) == skep.StackRevision_FAILED, record.Phase == skep.StackDeploy_UNDOING
		if !Decided(record) || failed != test.fails || undone != test.undone || (len(record.Sites) > 0) != test.fails {
			t.Errorf("%s: got %v", name, record)
		}
	}
}
