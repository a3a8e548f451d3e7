package orchestrator_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"skep/api"
	"skep/manager/allocator"
	"skep/manager/orchestrator"
	"skep/manager/reaper"
	"skep/manager/scheduler"
	"skep/model"
	"skep/store/loop/looptest"
)

// swarm runs the loops that handle tasks, on node a.
type swarm struct {
	*looptest.Cluster
	t *testing.T
}

func newSwarm(t *testing.T, script string) swarm {
	t.Helper()
	s := swarm{looptest.New(orchestrator.Loop(), allocator.Loop(), scheduler.Loop(), reaper.Loop()), t}
	s.do("node a\n" + script)
	return s
}

func (s swarm) do(script string) {
	s.t.Helper()
	s.Draw(s.t, script)
	s.Settle(s.t)
}

// crashFor lets time pass and fails every task as soon as it may start. It returns the number of starts.
func (s swarm) crashFor(d time.Duration) (starts int) {
	s.t.Helper()
	const tick = 100 * time.Millisecond
	for ; d > 0; d -= tick {
		for _, task := range s.Tasks() {
			started := task.GetDesiredState() == api.TaskState_RUNNING || task.GetDesiredState() == api.TaskState_COMPLETE
			if started && task.GetStatus().GetState() == api.TaskState_ASSIGNED {
				s.Report(s.t, task.GetId(), api.TaskState_FAILED)
				starts++
			}
		}
		s.Settle(s.t)
		s.Wait(tick)
		s.Settle(s.t)
	}
	return starts
}

func (s swarm) wantUpdate(want api.UpdateStatus_UpdateState) {
	s.t.Helper()
	svc, _ := s.Store.Read().Services.Get("web")
	if got := svc.GetUpdateStatus().GetState(); got != want {
		s.t.Fatalf("the update is %s, want %s\n%s", got, want, s.Text())
	}
}

func (s swarm) wantDesired(id string, want api.TaskState) {
	s.t.Helper()
	if task, _ := s.Store.Read().Tasks.Get(id); task.GetDesiredState() != want {
		s.t.Fatalf("%s is to be %s, want %s\n%s", id, task.GetDesiredState(), want, s.Text())
	}
}

// eachStep runs test with a clock that goes back by various amounts, with and without a new leader.
func eachStep(t *testing.T, test func(t *testing.T, step string)) {
	t.Helper()
	for _, step := range []string{"wait -40s", "wait -1h", "wait -1h\nlead", "wait -87600h\nlead"} {
		t.Run(step, func(t *testing.T) {
			t.Parallel()
			test(t, step)
		})
	}
}

func TestRestartDelayHoldsAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	eachStep(t, func(t *testing.T, step string) {
		for _, options := range []string{"", "mode=global", "mode=job:1"} {
			s := newSwarm(t, "retain 3\nservice web delay=5s "+options)
			s.crashFor(11 * time.Second)
			s.do(step)
			// The wait that spans the step may start again, and the clock catches up with the shortest step.
			if starts := s.crashFor(58 * time.Second); starts < 10 || starts > 11 {
				t.Errorf("%q: %d starts in 58s with a delay of 5s", options, starts)
			}
		}
	})
}

func TestHistoryKeepsLatestTasksAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	eachStep(t, func(t *testing.T, step string) {
		s := newSwarm(t, "retain 4\nservice web delay=2s")
		starts := s.crashFor(7 * time.Second)
		s.do(step)
		starts += s.crashFor(11 * time.Second)
		var got []string
		for _, task := range slices.SortedFunc(s.Store.Read().Tasks.All(), model.ByCreation) {
			got = append(got, task.GetId())
		}
		const firstFailure = "t1"
		want := []string{firstFailure, fmt.Sprint("t", starts-1), fmt.Sprint("t", starts), fmt.Sprint("t", starts+1)}
		if !slices.Equal(got, want) {
			t.Errorf("the slot has %v, want %v", got, want)
		}
	})
}

func TestRestartWindowAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	eachStep(t, func(t *testing.T, step string) {
		s := newSwarm(t, "service web delay=5s attempts=2 window=7s")
		s.crashFor(11 * time.Second)
		s.do(step)
		if starts := s.crashFor(28 * time.Second); starts < 4 {
			t.Errorf("%d starts: exits outside the window were counted", starts)
		}
		s = newSwarm(t, "service web delay=5s attempts=3 window=1m")
		starts := s.crashFor(6 * time.Second)
		s.do(step)
		if starts += s.crashFor(time.Minute); starts != 4 {
			t.Errorf("%d starts, want the first and 3 attempts", starts)
		}
	})
}

func TestUpdateAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	const updating = "service web image=1 update.monitor=10s\ntask t1 RUNNING\nservice web image=2\ntask t1 SHUTDOWN\n"
	eachStep(t, func(t *testing.T, step string) {
		s := newSwarm(t, updating+"task t2 RUNNING")
		s.do(step)
		s.do("wait 9s")
		s.wantUpdate(api.UpdateStatus_UPDATING)
		s.do("wait 2s")
		s.do("wait 11s")
		s.wantUpdate(api.UpdateStatus_COMPLETED)

		// A failure counts although it seems to precede the update.
		s = newSwarm(t, updating)
		s.do(step)
		s.do("task t2 FAILED")
		s.wantUpdate(api.UpdateStatus_PAUSED)

		// Resuming discards a failure although it seems to follow.
		s = newSwarm(t, updating+"task t2 FAILED")
		s.do(step)
		s.do("resume web")
		s.wantUpdate(api.UpdateStatus_UPDATING)

		// The start deadline does not wait for the clock to catch up.
		s = newSwarm(t, "service web deadline=10s\n"+updating)
		s.do(step)
		s.do("wait 11s")
		s.do("wait 11s")
		s.wantUpdate(api.UpdateStatus_PAUSED)
	})
}

func TestDrainDeadlineAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web update.order=start-first\ntask t1 RUNNING\nnode a availability=drain")
	s.do("wait -24h\nlead")
	s.do("wait 9m")
	s.wantDesired("t1", api.TaskState_RUNNING)
	s.do("wait 2m")
	s.wantDesired("t1", api.TaskState_SHUTDOWN)
}

func TestDisconnectAfterClockGoesBack(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web grace=1m\ntask t1 RUNNING\nnode b\nnode a state=down")
	s.do("wait -1h\nlead")
	s.do("wait 59s")
	s.wantDesired("t1", api.TaskState_RUNNING)
	s.do("wait 2s")
	s.wantDesired("t1", api.TaskState_SHUTDOWN)

	// A later exit is not mistaken for one that happened while the node was down.
	s = newSwarm(t, "service web restart=on-failure\ntask t1 RUNNING\nnode a state=down\nsettle\nnode a state=ready")
	s.do("wait -1h\ntask t1 COMPLETE")
	if n := len(s.Tasks()); n != 1 {
		t.Errorf("the task that completed was replaced:\n%s", s.Text())
	}
}

func TestFailingTaskStartsAtMostOncePerSecond(t *testing.T) {
	t.Parallel()
	for _, options := range []string{
		"delay=0s", "delay=1ms", "delay=0s backoff=1ms", "delay=0s backoff=500ms", "delay=0s attempts=1 window=1ms",
		"delay=0s restart=on-failure", "delay=0s mode=global", "delay=0s mode=job:1", "delay=0s mode=global-job",
	} {
		s := newSwarm(t, "retain 0\nservice web "+options)
		if starts := s.crashFor(10 * time.Second); starts < 9 || starts > 10 {
			t.Errorf("%q: %d starts in 10s, want one per second", options, starts)
		}
	}
}

func TestBackoffDoublesFromMinimumDelay(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web delay=0s backoff=1m")
	if starts := s.crashFor(20 * time.Second); starts != 5 {
		t.Errorf("%d starts, want 5: after 0, 1, 3, 7 and 15s", starts)
	}
}

func TestTaskThatLastedRestartsWithoutMinimumDelay(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, "service web delay=0s\ntask t1 RUNNING\nwait 11s\ntask t1 FAILED")
	s.wantDesired("t2", api.TaskState_RUNNING)
}
