package deploy

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/verdict"
	"skep/internal/state"
)

func TestSiteDecidesAnAtomicDeploy(t *testing.T) {
	t.Parallel()
	broken := verdict.NoRoute
	for name, test := range map[string]struct {
		web                 member
		verdict             verdict.Row
		owed, fails, undone bool
	}{
		"it works":                        {verdict: verdict.Works},
		"it cannot be checked":            {verdict: verdict.Unchecked},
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
			see(run, now(), test.verdict)
			run.Advance(t.Context(), swarm, now)
		}
		failed, undone := RevisionOutcome(record) == skep.StackRevision_FAILED, record.Phase == skep.StackDeploy_UNDOING
		if !Decided(record) || failed != test.fails || undone != test.undone || (len(record.Sites) > 0) != test.fails {
			t.Errorf("%s: got %v", name, record)
		}
	}
}

// see shows the run the same row for each site until its check ends.
func see(r *Run, now time.Time, row verdict.Row) {
	for ; r.AwaitsSites(); now = now.Add(time.Second) {
		seen := verdict.Sighting{Finding: verdict.Finding{Row: row}, Name: "private.example", Site: &skep.CheckedSite{Result: skep.CheckedSite_PASSES, TaskId: "private.1"}}
		r.NoteSightings(now, slices.Repeat([]verdict.Sighting{seen}, len(r.SitesToCheck(nil))))
	}
}

func TestConsequenceOfASite(t *testing.T) {
	t.Parallel()
	type change func(r *trial, second int, seen *verdict.Sighting)
	named := func(_ *trial, _ int, seen *verdict.Sighting) { seen.Named = true }
	busy := func(_ *trial, second int, seen *verdict.Sighting) {
		seen.Work = &skep.TaskWork{DiskBytes: uint64(second) << 22}
	}
	stalls := func(_ *trial, second int, seen *verdict.Sighting) {
		if second >= 10 && second < 110 {
			seen.Row, seen.ProxySilent = verdict.Unchecked, true
		}
	}
	worksOnAndOff := func(r *trial, second int, _ *verdict.Sighting) {
		r.NoteWaits(map[string][]state.Wait{"web": {{AtWork: second/20%2 == 1}}})
	}
	backendComputes := func(r *trial, _ int, _ *verdict.Sighting) {
		r.NoteWaits(map[string][]state.Wait{"web": {{Data: true, Busy: true}}})
	}
	shared := func(_ *trial, _ int, seen *verdict.Sighting) { seen.SharedNetwork, seen.Task = true, &api.Task{} }
	clientStarts := func(_ *trial, _ int, seen *verdict.Sighting) { seen.SharedNetwork = true }
	for name, c := range map[string]struct {
		service string
		worked  bool
		row     verdict.Row
		change  change
		seconds int
		want    string
	}{
		"it works":                   {"web", true, verdict.Works, nil, 0, "SUCCEEDED ENDED"},
		"it breaks":                  {"web", true, verdict.ServerError, nil, 30, "FAILED UNDOING"},
		"a maintenance page":         {"web", true, verdict.NewMaintenance, nil, 60, "SUCCEEDED ENDED"},
		"404 while it is busy":       {"web", true, verdict.Unexpected, busy, 300, "FAILED UNDOING"},
		"500 while it is busy":       {"web", true, verdict.ServerError, busy, 30, "FAILED UNDOING"},
		"502 while a task computes":  {"web", true, verdict.BadGateway, backendComputes, 300, "FAILED UNDOING"},
		"500 while a task computes":  {"web", true, verdict.ServerError, backendComputes, 30, "FAILED UNDOING"},
		"its node stalls":            {"web", true, verdict.ServerError, stalls, 130, "FAILED UNDOING"},
		"work comes and goes":        {"web", true, verdict.ServerError, worksOnAndOff, 50, "FAILED UNDOING"},
		"it is not selected":         {"other", false, verdict.NoRoute, nil, 0, "SUCCEEDED ENDED"},
		"a new one gives 500":        {"web", false, verdict.ServerError, nil, 30, "SUCCEEDED ENDED"},
		"a new one has no port":      {"web", false, verdict.NoPort, nil, 60, "SUCCEEDED ENDED"},
		"a named page has no port":   {"web", false, verdict.NoPort, named, 300, "FAILED ENDED"},
		"a new one has another port": {"web", false, verdict.OtherPort, nil, 30, "FAILED ENDED"},
		"a new one is behind nginx":  {"web", false, verdict.BadGateway, nil, 300, "FAILED ENDED"},
		"it shares a network":        {"web", false, verdict.OtherPort, shared, 300, "FAILED ENDED"},
		"500 in a shared network":    {"web", true, verdict.ServerError, shared, 30, "FAILED UNDOING"},
		"an unselected owner":        {"other", true, verdict.OtherPort, shared, 300, "FAILED UNDOING"},
		"an unselected client":       {"other", true, verdict.BadGateway, clientStarts, 300, "FAILED UNDOING"},
		"its proxy is silent":        {"web", true, verdict.Unchecked, func(_ *trial, _ int, s *verdict.Sighting) { s.ProxySilent = true }, 15, "SUCCEEDED ENDED"},
		"it was broken before":       {"web", false, verdict.ServerError, func(_ *trial, _ int, s *verdict.Sighting) { s.HasWorked = true }, 30, "FAILED ENDED"},
	} {
		r, sites := newTrial(member{name: "web", state: converged}), []*skep.AwaitedSite{{Service: c.service}}
		r.record.Options.Up, r.record.Deadline = true, timestamppb.New(r.now.Add(time.Hour))
		if c.worked {
			r.ExpectSites(sites, nil)
		}
		second := -1
		for r.step(t); r.AwaitsSites(); r.step(t) {
			second++
			seen := verdict.Sighting{Finding: verdict.Finding{Row: c.row}, Site: &skep.CheckedSite{}}
			if c.change != nil {
				c.change(r, second, &seen)
			}
			r.SitesToCheck(sites)
			r.now = r.now.Add(time.Second)
			r.NoteSightings(r.now, []verdict.Sighting{seen})
		}
		if got := r.record.Outcome.String() + " " + r.record.Phase.String(); got != c.want || second != c.seconds || len(r.record.CheckedSites) != 1 {
			t.Errorf("%s: got %s after %d s: %v", name, got, second, r.record.CheckedSites)
		}
	}
}

func TestUpWaitsForTheCertificateOfAChangedHost(t *testing.T) {
	t.Parallel()
	for _, newHost := range []bool{true, false} {
		r := newTrial(member{name: "web", state: converged})
		r.record.Options.Up = true
		r.ExpectSites([]*skep.AwaitedSite{{Service: "web", NewHost: newHost}}, nil)
		r.step(t)
		r.SitesToCheck(nil)
		r.NoteSightings(r.now, []verdict.Sighting{{Finding: verdict.Finding{Row: verdict.Works}, Site: &skep.CheckedSite{}, CertificateOrdered: true}})
		if r.AwaitsSites() != newHost {
			t.Errorf("with a new host %v: got %v", newHost, r.Report())
		}
	}
}

func TestLogIsThatOfTheChangedService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		web  member
		want []string
	}{
		"its own":             {member{}, []string{"web"}},
		"its dependency":      {member{unchanged: true, after: "app"}, []string{"app", "web"}},
		"it lacks depends_on": {member{unchanged: true}, []string{"app", "worker", "web"}},
	} {
		c.web.name, c.web.state = "web", converged
		r := newTrial(member{name: "app", state: converged}, member{name: "worker", state: converged}, c.web)
		r.ExpectSites([]*skep.AwaitedSite{{Service: "web"}}, nil)
		r.step(t)
		r.SitesToCheck(nil)
		r.NoteSightings(r.now, []verdict.Sighting{{Finding: verdict.Finding{Row: verdict.BadGateway}}})
		if got := r.Troubled(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
