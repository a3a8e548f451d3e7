package healthreport_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/health/status"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func (w *world) newestTask() *api.Task {
	return slices.MaxFunc(slices.Collect(w.Store.Read().TasksOf(w.web().Id)), model.ByCreation)
}

// exitAfter lets the running task of web exit with status 0, and marks it as the dispatcher would if routine is set.
func (w *world) exitAfter(run time.Duration, routine bool) {
	w.Wait(run)
	t := model.Shallow(w.newestTask())
	if routine {
		state.SetRoutineExit(t)
		w.Do(w.t, func(tx *store.Tx) error { return tx.Update(t) })
	}
	w.run("task " + t.Id + " COMPLETE")
}

// startNext waits out the restart delay, and runs the next task of web.
func (w *world) startNext() {
	for w.newestTask().DesiredState != api.TaskState_RUNNING {
		w.run("wait 5s")
	}
	w.run("task " + w.newestTask().Id + " RUNNING")
}

func (w *world) exitRoutinely(times int) {
	for range times {
		w.exitAfter(time.Minute, true)
		w.startNext()
	}
}

func (w *world) webStatus() *skep.ServiceConvergence {
	return status.Service(w.Cluster.Now(), w.Store.Read(), w.web())
}

func TestRoutineExitEndsACrashLoopAndItsBackoff(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWeb("replicas=1 backoff=5m")
	for range 3 {
		w.exitAfter(time.Minute, false)
		w.startNext()
	}
	if c := w.webStatus(); c.State != skep.ServiceConvergence_FAILED {
		t.Fatalf("got %v, want a crash loop", c)
	}
	w.exitAfter(time.Minute, true)
	if c := w.webStatus(); c.State != skep.ServiceConvergence_PROGRESSING || c.Down || c.Restarts > 0 {
		t.Fatalf("got %v, want a service that is only starting", c)
	}
	w.startNext()
	for range 3 {
		w.exitAfter(time.Minute, true)
		want := &skep.ServiceConvergence{State: skep.ServiceConvergence_CONVERGED, Desired: 1, Restarting: 1}
		c := w.webStatus()
		if c.Update = nil; !proto.Equal(c, want) {
			t.Fatalf("got %v, want %v", c, want)
		}
		if w.run("wait 5s"); w.newestTask().DesiredState != api.TaskState_RUNNING {
			t.Fatal("the next task waits for longer than the restart delay")
		}
		w.startNext()
	}
	if r := w.report(); r.Headline != "No problems found." || len(r.Problems) != 1 {
		t.Errorf("got %q and %v, want only a note", r.Headline, r.Problems)
	}
	w.exitAfter(time.Second, false)
	if c := w.webStatus(); c.Restarts != 1 || c.Restarting != 0 {
		t.Errorf("got %v, want the first crash of a new series", c)
	}
}

func TestWorkerThatDoesNotStartAgainIsDown(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startWeb("replicas=1")
	w.exitRoutinely(3)
	w.exitAfter(time.Minute, true)
	if w.run("wait 70s"); w.webStatus().State != skep.ServiceConvergence_PROGRESSING {
		t.Errorf("got %v, want a service that is starting", w.webStatus())
	}
	w.run("wait 5m")
	problems := w.report().Problems
	if len(problems) != 1 || problems[0].Id != problem.ServiceFailing.ID(w.web().Id) || problems[0].Severity != skep.Problem_CRITICAL {
		t.Errorf("got %v, want only an outage", problems)
	}
}
