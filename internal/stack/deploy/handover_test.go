package deploy

import (
	"strings"
	"testing"
	"time"

	"skep/api/skep"
	"skep/internal/sites/verdict"
	"skep/internal/state"
)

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
		tryWithEachLeaderChange(t, name, []member{{name: "web"}}, func(r *trial) {
			r.setTimeout(time.Hour)
			ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
			step := func(state skep.ServiceConvergence_State, upToDate uint64) {
				r.now = r.now.Add(time.Minute)
				r.members["web"] = member{status: &skep.ServiceConvergence{State: state, Desired: 1, UpToDate: upToDate}}
				r.step()
			}
			r.sight = func() verdict.Sighting {
				r.check(false, "the site is checked while an old task may answer")
				return verdict.Sighting{}
			}
			step(progressing, 1)

			r.handover.Complete = true
			r.answer(c.row)
			step(progressing, 1)
			step(progressing, 1)
			r.check(!Decided(r.record), "the deploy has ended in the monitor period")
			if c.crashes {
				step(progressing, 0)
			}

			r.sight = nil
			step(converged, 1)
			r.check(Decided(r.record) == c.done || r.fatalCall > 0, "got %s without another check", r.result())
			r.answer(verdict.Works)
			r.step()
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
		})
	}
}

func TestOverdueProxyIsReportedOnce(t *testing.T) {
	t.Parallel()
	tryWithEachLeaderChange(t, "two checks", []member{{name: "web", state: progressing}}, func(r *trial) {
		r.step()
		for _, check := range []state.RouteCheck{{Proxy: "earlier"}, {Proxy: "edge", At: r.now}, {Proxy: "edge", At: r.now}} {
			check.State = state.RouteOverdue
			r.handover.Routes = []state.RouteCheck{check}
			r.step()
		}
		w := r.record.Warnings
		r.check(len(w) == 1 && strings.HasPrefix(w[0], "edge did not use the new route of service web"), "got the warnings %q", w)
	})
}

func TestTaskBehindTheGateIsNotSaidToServe(t *testing.T) {
	t.Parallel()
	r := newTrial(t, member{name: "web", status: &skep.ServiceConvergence{State: progressing, Desired: 1, Running: 1}})
	r.files.Services[0].Spec.Annotations.Labels["traefik.http.routers.web.rule"] = "Host(`shop.example`)"
	r.makeUndo()
	r.record.Rollback = true
	for behindGate, want := range map[bool]string{false: "keeps serving", true: "still runs, but visitors wait for a version that works"} {
		r.handover.BehindGate = behindGate
		r.step()
		text := r.run.Report().Services[0].Text
		r.check(text == "0/1 updated; the version that is being rolled back "+want, "got %q", text)
	}
}
