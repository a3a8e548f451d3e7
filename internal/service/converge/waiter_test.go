package converge_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
)

func TestStablePeriodRunsDuringTheMonitorPeriod(t *testing.T) {
	t.Parallel()
	start := time.Unix(1e9, 0)
	end := start.Add(5 * time.Second)
	for runningSince, reached := range map[time.Time]bool{start: true, end: false} {
		w := converge.NewWaiter(&api.ServiceSpec{}, false, time.Second)
		status := func(state skep.ServiceConvergence_State, since time.Time) *skep.ServiceConvergence {
			return &skep.ServiceConvergence{State: state, Desired: 1, Running: 1, UpToDate: 1, RunningSince: timestamppb.New(since)}
		}
		w.Step(start, status(skep.ServiceConvergence_PROGRESSING, start))
		if p, _ := w.Step(end, status(skep.ServiceConvergence_CONVERGED, runningSince)); p.Reached != reached {
			t.Errorf("a task that has run for %v: reached is %v", end.Sub(runningSince), p.Reached)
		}
	}
}

func TestProgressOfARollback(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]*skep.ServiceConvergence{
		"0/1 running; the service is down until its earlier version has started": {},
		"0/1 running; the version that is being rolled back is stopping":         {Stopping: 1},
	} {
		c.Desired, c.Update = 1, &api.UpdateStatus{State: api.UpdateStatus_ROLLBACK_STARTED}
		if p, _ := converge.NewWaiter(&api.ServiceSpec{}, true, 0).Step(time.Time{}, c); p.Text != want {
			t.Errorf("got %q, want %q", p.Text, want)
		}
	}
}
