package deploy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/internal/health/verdict"
	"skep/internal/state"
)

// trial is an atomic deploy with a clock.
type trial struct {
	*Run
	swarm *swarm
	now   time.Time
}

func newTrial(members ...member) *trial {
	swarm, files, plan := newStack(members)
	now, options := time.Unix(1e9, 0), &skep.DeployOptions{Atomic: true, Timeout: durationpb.New(timeout)}
	return &trial{Resume(NewRecord("id", files, options, plan, now), files), swarm, now}
}

func (r *trial) step(t *testing.T) {
	r.Advance(t.Context(), r.swarm, func() time.Time { return r.now })
}

func TestUndoWaitsForWork(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		then func(*trial)
		want skep.StackDeploy_Phase
	}{
		"the work goes on":    {func(*trial) {}, skep.StackDeploy_WRITING},
		"the work ends":       {func(r *trial) { r.NoteWaits(nil) }, skep.StackDeploy_UNDOING},
		"the timeout expires": {func(r *trial) { r.now = r.now.Add(timeout) }, skep.StackDeploy_ENDED},
		"it is cancelled":     {func(r *trial) { r.Cancel("") }, skep.StackDeploy_UNDOING},
		"the database fails":  {func(r *trial) { r.swarm.members["db"] = member{state: failed} }, skep.StackDeploy_UNDOING},
	} {
		r := newTrial(member{name: "db", state: converged}, member{name: "web", state: failed})
		r.NoteWaits(map[string][]state.Wait{"db": {{Data: true, AtWork: true}}})
		r.step(t)
		c.then(r)
		r.step(t)
		if r.record.Phase != c.want || slices.Contains(r.record.AtWork, "db") != (c.want == skep.StackDeploy_ENDED) {
			t.Errorf("%s: got %v", name, r.record)
		}
	}
}

func TestWorkDelaysNoSuccess(t *testing.T) {
	t.Parallel()
	r := newTrial(member{name: "db", state: converged})
	r.NoteWaits(map[string][]state.Wait{"db": {{Data: true, AtWork: true}}})
	if r.step(t); r.record.Outcome != skep.StackDeploy_SUCCEEDED || len(r.record.AtWork) > 0 {
		t.Errorf("got %v", r.record)
	}
}

func TestTaskThatAwaitsItsAnswerMeetsDependencies(t *testing.T) {
	t.Parallel()
	for awaited, want := range map[state.Awaited]string{state.ForPort: "web", state.ForAnswer: "web migrate"} {
		r := newTrial(member{name: "web", state: progressing}, member{name: "migrate", after: "web"})
		r.NoteWaits(map[string][]state.Wait{"web": {{For: awaited, Failing: true}}})
		if r.step(t); !slices.Equal(r.swarm.steps, strings.Fields(want)) {
			t.Errorf("%s: got %q", awaited, r.swarm.steps)
		}
	}
}

func TestUndoRevertsTheDatabaseLast(t *testing.T) {
	t.Parallel()
	for failedChecks, want := range []string{"db app", "db", ""} {
		r := newTrial(member{name: "db", state: converged}, member{name: "app", state: converged, after: "db"})
		r.record.Undoes, r.record.Sites = "deploy", []*skep.AwaitedSite{{Service: "web"}}
		r.services[0].Spared, r.services[1].Spared = true, true
		for _, row := range append(slices.Repeat([]verdict.Row{verdict.NoRoute}, failedChecks), verdict.Works) {
			r.step(t)
			see(r.Run, r.now, row)
		}
		r.step(t)
		if strings.Join(Spared(r.record), " ") != want || len(r.swarm.steps) != failedChecks+1 || r.record.Outcome != skep.StackDeploy_SUCCEEDED {
			t.Errorf("after %d failed checks: got %q and %v", failedChecks, r.swarm.steps, r.record)
		}
	}
}

func TestSiteOfAnotherStackCountsOnlyForItsProxy(t *testing.T) {
	t.Parallel()
	for _, unchanged := range []bool{true, false} {
		r := newTrial(member{name: "proxy", state: converged, unchanged: unchanged}, member{name: "app", state: converged})
		r.ExpectSites([]*skep.AwaitedSite{{Service: "private", Host: "private.example", Proxy: "proxy", Foreign: true}}, nil)
		if r.step(t); r.AwaitsSites() {
			see(r.Run, r.now, verdict.NoRoute)
		}
		r.record.Sites = nil // deploy users do not get them
		if (r.record.FailedService == "proxy") == unchanged || strings.Contains(r.record.String(), "private") {
			t.Errorf("got %v", r.record)
		}
	}
}

func TestUndoOfARefusalWaitsForWork(t *testing.T) {
	t.Parallel()
	r := newTrial(member{name: "db", state: progressing})
	r.NoteWaits(map[string][]state.Wait{"db": {{Data: true, AtWork: true}}})
	r.step(t)
	r.Stop(skep.StackDeploy_REFUSED, "no right")
	if r.step(t); Decided(r.record) {
		t.Fatalf("got %v during the work", r.record)
	}
	r.NoteWaits(nil)
	if r.step(t); r.record.Phase != skep.StackDeploy_UNDOING || r.record.Cause != "no right" {
		t.Errorf("got %v after the work", r.record)
	}
}

func TestSiteThatFailedBeforeRevertsNoDatabase(t *testing.T) {
	t.Parallel()
	r := newTrial(member{name: "db", state: converged})
	r.ExpectSites(nil, []*skep.AwaitedSite{{Service: "web"}})
	r.record.Undoes, r.services[0].Spared = "deploy", true
	r.step(t)
	see(r.Run, r.now, verdict.NoRoute)
	if r.step(t); !r.services[0].Spared || r.record.Outcome != skep.StackDeploy_FAILED || len(r.record.Notes) != 1 {
		t.Errorf("got %v", r.record)
	}
}

func TestUndoWaitsForADatabaseThatHasYetToBeginItsWork(t *testing.T) {
	t.Parallel()
	for age, undone := range map[time.Duration]bool{20 * time.Second: false, verdict.SlowStart: true} {
		r := newTrial(member{name: "db", state: progressing}, member{name: "web", state: failed})
		r.NoteWaits(map[string][]state.Wait{"db": {{Data: true, For: state.ForCheck, Since: r.now.Add(-age)}}})
		if r.step(t); Decided(r.record) != undone {
			t.Errorf("after %v: got %v", age, r.record)
		}
	}
}
