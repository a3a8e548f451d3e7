package deploy

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/service/depends"
	"skep/internal/sites/verdict"
)

func serving(name string) member {
	return member{name: name, status: &skep.ServiceConvergence{State: converged, Desired: 1, Running: 1, UpToDate: 1}}
}

// stopSlowly gives a deploy the default timeout, a site, and a service whose old task uses its grace period.
func (r *trial) stopSlowly(name string) {
	r.record.Options.ExemptStopDelays = true
	r.record.Portless = []string{"worker"}
	r.stopping = map[string]Stopping{name: {Grace: 30 * time.Minute}}
	ExpectSites(r.record, []*skep.AwaitedSite{{Service: "web"}}, nil)
}

func (r *trial) endStop(name string) {
	r.stopping = nil
	r.members[name] = serving(name)
}

func TestTimeoutPausesForAGracePeriod(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stops            string
		row              verdict.Row
		explicit, broken bool
		pauses           bool
	}{
		"a worker":                          {stops: "worker", row: verdict.Works, pauses: true},
		"a database":                        {stops: "db", row: verdict.Works, pauses: true},
		"a timeout that the user chose":     {stops: "worker", row: verdict.Works, explicit: true},
		"the site fails without a database": {stops: "db", row: verdict.ServerError},
		"the site was broken already":       {stops: "db", row: verdict.ServerError, broken: true, pauses: true},
		"the site's own task stops":         {stops: "web", row: verdict.Unchecked},
	} {
		tryWithEachLeaderChange(t, name, []member{serving("web"), serving("db"), serving("worker")}, func(r *trial) {
			r.stopSlowly(c.stops)
			r.setState(c.stops, progressing)
			r.record.Options.ExemptStopDelays = !c.explicit
			if c.broken {
				setHistory(r.record.Sites[0], brokenAtStart)
			}
			r.answer(c.row)
			r.runFor(3 * timeout)
			if !c.pauses {
				r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_TIMED_OUT)
				return
			}
			report := r.run.Report()
			text := ServiceOf(report, c.stops).Text
			r.check(strings.HasSuffix(text, "the timeout pauses while an old task uses its grace period of 30m0s"), "got the progress %q", text)
			r.check(r.stored.PausedAt != nil && report.Deadline.AsTime().After(r.now), "the pause is not stored, or not reported")

			r.endStop(c.stops)
			r.answer(verdict.Works)
			r.runFor(timeout)
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
		})
	}
}

func TestPauseKeepsTheTimeThatWasLeft(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "worker", state: progressing})
	r.stopSlowly("worker")
	stopping := r.stopping
	r.stopping = nil
	r.runFor(20 * time.Second)
	saves := r.saves

	r.stopping = stopping
	r.runFor(11 * time.Minute)
	r.stopping = nil
	r.step()
	r.check(r.saves == saves+2, "the pause took %d writes, want its start and its end", r.saves-saves)
	r.check(r.stored.Deadline.AsTime().Sub(r.now) == 40*time.Second, "the stored deadline is %v", r.stored.Deadline.AsTime())
	r.check(r.runFor(timeout) == 40*time.Second, "the deploy did not end at that deadline")
}

func TestNewerDeployEndsThePauseOfAnUndo(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "worker", state: progressing})
	r.stopSlowly("worker")
	r.makeUndo()
	r.runFor(3 * timeout)
	r.run.Hurry("", r.now)
	r.runFor(2 * timeout)
	r.check(Decided(r.record), "the run still waits")
}

func TestRetryWithATimeoutKeepsAPause(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "worker", state: progressing})
	r.stopSlowly("worker")
	r.answer(verdict.Works)
	r.runFor(3 * timeout)
	r.run.Attach(&skep.DeployOptions{Timeout: durationpb.New(2 * timeout)}, r.now)
	r.runFor(4 * timeout)
	r.check(!Decided(r.record), "the retry has ended the deploy: %v", r.record.Outcome)
}

func TestShortFailuresDuringASlowStopDoNotAddUp(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "worker", state: progressing})
	r.setTimeout(10 * time.Minute)
	r.stopSlowly("worker")
	for range 10 {
		r.answer(verdict.Works)
		r.runFor(time.Minute)
		r.answer(verdict.ServerError)
		r.runFor(20 * time.Second)
	}
	r.check(!Decided(r.record), "the deploy has ended: %v", r.record.Outcome)
}

func TestProgressNamesASiteWhoseVerdictWaits(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "db", state: progressing})
	r.setTimeout(time.Hour)
	r.stopSlowly("db")
	r.answer(verdict.ServerError)
	r.runFor(time.Minute)
	text := ServiceOf(r.run.Report(), "db").Text
	r.check(strings.Contains(text, "meanwhile, a site of web fails"), "the progress is %q", text)
}

func TestBrokenSiteDuringASlowStop(t *testing.T) {
	t.Parallel()
	worker, db := member{name: "worker", state: progressing}, member{name: "db", state: progressing}
	for name, c := range map[string]struct {
		others []member
		// needs is what the site depends on through a service that the run lacks.
		stops, needs string
		waits        bool
	}{
		"a worker":                     {others: []member{worker}, stops: "worker"},
		"and one that waits for it":    {others: []member{worker, {name: "beat", after: "worker"}}, stops: "worker"},
		"the site depends on it":       {others: []member{worker}, stops: "worker", needs: "worker", waits: true},
		"a database":                   {others: []member{db}, stops: "db", waits: true},
		"a worker, and a slow starter": {others: []member{worker, db}, stops: "worker", waits: true},
	} {
		tryWithEachLeaderChange(t, name, append(c.others, serving("web")), func(r *trial) {
			r.setTimeout(time.Hour)
			r.stopSlowly(c.stops)
			r.files.StackOrder = depends.Graph{"web": {{Service: "api"}}, "api": {{Service: c.needs}}}
			r.answer(verdict.ServerError)
			r.runFor(3 * verdict.ErrorLimit)
			if !c.waits {
				r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
				r.check(r.record.FailedService == "web", "got %s", r.result())
				return
			}
			r.expect(skep.StackDeploy_WRITING, skep.StackDeploy_PENDING)

			// The wait has used none of the site's time.
			r.endStop("worker")
			r.endStop("db")
			r.runFor(verdict.ErrorLimit - tick)
			r.answer(verdict.Works)
			r.runFor(timeout)
			r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
		})
	}
}

func TestSiteThatPassesDuringASlowStopIsCheckedAgain(t *testing.T) {
	t.Parallel()
	tryWithEachLeaderChange(t, "the new worker breaks it", []member{serving("web"), {name: "worker", state: progressing}}, func(r *trial) {
		r.stopSlowly("worker")
		r.answer(verdict.Works)
		r.runFor(timeout)
		r.endStop("worker")
		r.answer(verdict.ServerError)
		r.runFor(2 * timeout)
		r.expect(skep.StackDeploy_UNDOING, skep.StackDeploy_FAILED)
	})
}

func TestSiteBehindALoginIsNotPolledDuringASlowStop(t *testing.T) {
	t.Parallel()
	r := newTrial(t, serving("web"), member{name: "worker", state: progressing})
	r.stopSlowly("worker")
	requests := 0
	r.sight = func() verdict.Sighting {
		requests++
		return verdict.Sighting{Row: verdict.Works, Answer: verdict.AnswerOf(http.StatusUnauthorized, false)}
	}
	r.runFor(11 * time.Minute)
	r.check(requests == 1, "the site got %d requests", requests)
}

func TestUndoRestoresASiteDuringASlowStop(t *testing.T) {
	t.Parallel()
	members := []member{serving("web"), serving("api"), {name: "worker", state: progressing}}
	tryWithEachLeaderChange(t, "it needs the spared api", members, func(r *trial) {
		r.stopSlowly("worker")
		r.makeUndo("api")
		r.sight = func() verdict.Sighting {
			if r.writesOf("api") == 0 {
				return verdict.Sighting{Row: verdict.ServerError, Site: &skep.CheckedSite{}}
			}
			return verdict.Sighting{Row: verdict.Works, Site: &skep.CheckedSite{}}
		}
		r.runFor(3 * timeout)
		r.expectWrites("web, worker, api")
		r.expect(skep.StackDeploy_WRITING, skep.StackDeploy_PENDING)
		r.endStop("worker")
		r.runFor(timeout)
		r.expect(skep.StackDeploy_ENDED, skep.StackDeploy_SUCCEEDED)
	})
}
