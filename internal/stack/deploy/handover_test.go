package deploy

import (
	"context"
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/health/verdict"
	"skep/internal/state"
)

// monitored is a swarm whose only service has its new task, unless that has crashed.
type monitored struct {
	*swarm
	status *skep.ServiceConvergence
}

func (m monitored) Statuses(context.Context, []string) (map[string]*skep.ServiceConvergence, error) {
	return map[string]*skep.ServiceConvergence{"web": m.status}, nil
}

func TestCheckAheadCountsOnlyIfItPassesAndTheTaskStays(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		row           verdict.Row
		crashes, done bool
	}{
		"it passes":      {row: verdict.Works, done: true},
		"it fails":       {row: verdict.NoRoute},
		"the task exits": {row: verdict.Works, crashes: true},
	} {
		base, files, plan := newStack([]member{{name: "web"}})
		now := time.Unix(1e9, 0)
		run := Resume(NewRecord("id", files, &skep.DeployOptions{}, plan, now.Add(time.Hour)), files)
		run.ExpectSites([]*skep.AwaitedSite{{Service: "web"}}, nil)
		step := func(state skep.ServiceConvergence_State, upToDate uint64, complete bool) {
			now = now.Add(time.Minute)
			run.NoteHandovers(func(string) Handover { return Handover{Complete: complete} })
			run.Advance(t.Context(), monitored{base, &skep.ServiceConvergence{State: state, Desired: 1, UpToDate: upToDate}}, func() time.Time { return now })
			switch {
			case run.ChecksAhead() && len(run.SitesToCheck(nil)) > 0:
				run.NoteSightings(now, []verdict.Sighting{{Finding: verdict.Finding{Row: c.row}, Site: &skep.CheckedSite{}}})
			case !run.ChecksAhead() && !run.AwaitsSites():
				run.PauseChecks(now)
			}
		}
		if step(progressing, 1, false); run.ChecksAhead() {
			t.Errorf("%s: the site is checked while an old task may answer", name)
		}
		step(progressing, 1, true)
		if step(progressing, 1, true); Decided(run.record) {
			t.Errorf("%s: the deploy has ended in the monitor period", name)
		}
		if c.crashes {
			step(progressing, 0, true)
		}
		if step(converged, 1, true); Decided(run.record) != c.done || run.AwaitsSites() == c.done {
			t.Errorf("%s: got %v", name, run.record)
		}
	}
}

func TestOverdueProxyIsReportedOnce(t *testing.T) {
	t.Parallel()
	r := newTrial(member{name: "web", state: progressing})
	r.step(t)
	for _, check := range []state.RouteCheck{{Proxy: "earlier"}, {Proxy: "edge", At: r.now}, {Proxy: "edge", At: r.now}} {
		check.State = state.RouteOverdue
		r.NoteHandovers(func(string) Handover { return Handover{Routes: []state.RouteCheck{check}} })
	}
	if w := r.record.Warnings; len(w) != 1 || !strings.HasPrefix(w[0], "edge did not use the new route of service web") {
		t.Errorf("got the warnings %q", w)
	}
}
