package sim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
)

func (s *scenario) expectRunning(running string) {
	s.t.Helper()
	s.expect(api.UpdateStatus_UNKNOWN, running)
}

// rebalance plans for all services and starts the moves. It returns their number.
func (s *scenario) rebalance(singles bool) int {
	snapshot := s.Store.Read()
	plan := scheduler.Rebalance(snapshot, slices.Collect(snapshot.Services.All()),
		scheduler.RebalanceOptions{Singles: singles, Immovable: func(*api.Service) string { return "" }})
	for _, m := range plan.Moves {
		s.Draw(s.t, "move "+m.Task.GetId()+" "+m.Target)
	}
	return len(plan.Moves)
}

// stops counts the tasks whose stop reason ends with suffix.
func (s *scenario) stops(suffix string) int {
	return len(slices.DeleteFunc(s.Tasks(), func(t *api.Task) bool { return !strings.HasSuffix(state.StopText(t), suffix) }))
}

func TestDrainPaceAcrossLeaderChanges(t *testing.T) {
	for options, want := range map[string]int{
		"update.order=start-first":                      4,
		"update.order=start-first update.parallelism=0": 4,
		"update.order=start-first min-available=100%":   4,
		"update.order=stop-first":                       3,
		"update.parallelism=2":                          2,
		"update.parallelism=0":                          0,
		"update.parallelism=0 min-available=3":          3,
		"update.parallelism=0 min-available=30%":        2,
	} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; service web replicas=4 image=1 "+options)
			s.do("node b; node a availability=drain; settle", 0)
			s.expectStatus(skep.ServiceConvergence_PROGRESSING)
			lowest := 4
			for range 6 {
				s.do("lead", 1)
				lowest = min(lowest, s.minRunning)
			}
			s.expectRunning("b:1 b:1 b:1 b:1")
			s.expectStatus(skep.ServiceConvergence_CONVERGED)
			s.check(lowest == want && s.stops("node a is drained") == 4, "at least %d tasks ran, want %d", lowest, want)
		})
	}
}

func TestBlockedDrainEndsAtDeadline(t *testing.T) {
	for _, options := range []string{"update.order=start-first per-node=1", "update.order=start-first port=80", "min-available=2 per-node=1"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; node b; service web replicas=2 image=1 move-deadline=20s "+options)
			s.do("node a availability=drain", 10)
			s.do("lead", 9)
			s.expectRunning("a:1 b:1")
			s.expectStatus(skep.ServiceConvergence_STALLED)
			s.do("lead", 2)
			s.expectRunning("b:1")
			s.check(s.stops("stopped at the deadline") == 1, "the stop reason does not name the deadline")
			s.do("node c", 1)
			s.expectRunning("b:1 c:1")
		})
	}
}

// expectMove checks what a waiting client is told about a task.
func (s *scenario) expectMove(id string, state skep.TaskMove_State, reason string) {
	s.t.Helper()
	snapshot := s.Store.Read()
	t, _ := snapshot.Tasks.Get(id)
	got := orchestrator.NewMoveReporter(snapshot, s.Now()).On(t)
	s.check(got.GetState() == state && strings.Contains(got.GetReason(), reason), "got move {%v}, want %s with %q", got, state, reason)
}

func TestDrainDoesNotWaitForReplicaOnDownNode(t *testing.T) {
	for options, want := range map[string]string{
		"grace=1h":                 "a:1 c:1",
		"per-node=1":               "a:1",
		"grace=1h min-available=1": "a:1 b:1",
	} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; node b; service web replicas=2 image=1 "+options)
			if strings.HasPrefix(options, "grace") {
				s.do("node c", 1)
			}
			s.do("node a state=down", 1)
			s.do("node b availability=drain", 2)
			s.expectRunning(want) // a reports nothing while it is down
		})
	}
}

func TestDrainWaitsForReplacementOfReplicaOnDownNode(t *testing.T) {
	s := newScenario(t, "node a; node b; service web replicas=2 image=1")
	s.do("node c; node a state=down; node b availability=drain; settle", 0)
	s.expectMove("t2", skep.TaskMove_WAITING, "other replicas must start first")
}

// drainWithoutImage returns a swarm whose only task must move to a node that cannot pull its image.
func drainWithoutImage(t *testing.T) *scenario {
	s := newScenario(t, "node a; service web image=1")
	s.pushed = true
	s.do("service web image=missing", 30)
	s.pushed = false
	s.do("node b; node a availability=drain", 60)
	s.check(s.minRunning == 1, "the task has stopped, although node b cannot pull its image")
	return s
}

func TestDrainKeepsATaskUntilAnotherNodeHasItsImage(t *testing.T) {
	s := drainWithoutImage(t)
	s.pushed = true
	s.do("", 120)
	s.check(slices.Equal(s.running(), []string{"b:missing"}), "got %v, want the task on b", s.running())
}

func TestDrainStopsATaskWithoutAnImageAtItsDeadline(t *testing.T) {
	s := drainWithoutImage(t)
	old, _ := s.Store.Read().Tasks.Get("t2")
	got := orchestrator.NewMoveReporter(s.Store.Read(), s.Now()).On(old)
	s.check(got.GetMovable(), "got move {%v}, want one that fails the drain if the service stays down", got)
	s.do("wait 10m", 10)
	s.check(len(s.running()) == 0, "got %v after the deadline, want no task", s.running())
}

func TestDrainNamesFailingReplica(t *testing.T) {
	s := newScenario(t, "node a; service web replicas=2 image=bad-in-slot-1 delay=1m")
	s.do("node b; node a availability=drain", 1)
	s.expectMove("t2", skep.TaskMove_BLOCKED, "but web.1 exited")
}

func TestDrainReportsTasksThatItStopsAtOnce(t *testing.T) {
	for name, c := range map[string]struct{ service, change string }{
		"down node":     {"image=1 grace=2h", "node a state=down; settle; node a availability=drain"},
		"down in drain": {"image=1 update.order=start-first", "node a availability=drain; settle; node a state=down"},
		"job":           {"image=1 mode=job:1", "node a availability=drain"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "node a; service web "+c.service)
			s.do("wait 1h; "+c.change, 1)
			s.expectMove("t1", skep.TaskMove_UNREPLACED, "no suitable node")
			s.do("node b; settle", 0)
			s.expectMove("t1", skep.TaskMove_MOVING, "its replacement is starting on b")
			s.do("task t2 RUNNING; settle", 0)
			s.expectMove("t1", skep.TaskMove_DONE, "")
		})
	}
}

func TestDrainDoesNotWaitForTaskOfEarlierDrain(t *testing.T) {
	s := newScenario(t, "node a; service web image=1")
	s.do("node a availability=drain", 1)
	s.do("node a availability=active", 1)
	s.do("node a availability=drain", 1)
	s.do("node b; settle", 0)
	s.expectMove("t1", skep.TaskMove_DONE, "")
	s.expectMove("t2", skep.TaskMove_MOVING, "its replacement is starting on b")
}

func TestDrainNamesDisconnectedNode(t *testing.T) {
	s := newScenario(t, "node a; service web image=1")
	s.do("node b; node a state=disconnected availability=drain; task t2 READY; settle", 0)
	s.expectMove("t1", skep.TaskMove_MOVING, "its node is disconnected")
}

func TestDrainedJobTaskIsDoneOnceItsReplacementCompletes(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 mode=job:1")
	s.do("node b; node a availability=drain", 1)
	s.do("task t2 COMPLETE", 1)
	s.expectMove("t1", skep.TaskMove_DONE, "")
}

func TestActivatingNodeEndsDrain(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first")
	s.do("node a availability=drain", 5)
	s.do("node a availability=active", 5)
	s.Wait(time.Hour)
	s.do("lead", 1)
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
	s.check(len(s.Tasks()) == 1 && len(s.started) == 1 && !state.Moving(s.Tasks()[0]), "the drain left a trace")
}

func TestDrainRetriesFailedReplacementAfterDelay(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first delay=5s")
	s.do("node b; node a availability=drain; task t2 REJECTED", 4)
	s.expectRunning("a:1")
	s.expectStatus(skep.ServiceConvergence_STALLED)
	s.do("lead", 3)
	s.expectRunning("b:1")
	s.check(s.minRunning == 1, "the service had a gap")
}

func TestDrainMovesExclusiveVolumeStopFirst(t *testing.T) {
	s := newScenario(t, "node a storage=x; volume data scope=multi; service web image=1 volume=data update.order=start-first")
	s.do("node b storage=x; node a availability=drain", 5)
	s.expectRunning("b:1")
	s.check(s.minRunning == 0, "two tasks used the volume")
}

func TestDrainStopsGlobalTasksLast(t *testing.T) {
	s := newScenario(t, "node a; service web mode=global image=1; service app update.order=start-first")
	s.do("node a availability=drain", 5)
	s.expectRunning("a:1")
	s.do("node b", 5)
	s.expectRunning("b:1")
	s.check(s.stops("node a is drained") == 2, "the tasks did not both leave")
}

func TestScaleDownRemovesDrainingReplica(t *testing.T) {
	s := newScenario(t, "node a; node b; service web replicas=2 image=1 per-node=1 update.order=start-first")
	s.do("node a availability=drain", 2)
	s.do("service web replicas=1", 2)
	s.expectRunning("b:1")
	s.expectStatus(skep.ServiceConvergence_CONVERGED)
}

func TestRebalanceMakesFewestMoves(t *testing.T) {
	for _, c := range []struct {
		before, change, want string
		moves, minRunning    int
	}{
		{"node a; service web replicas=4 image=1 update.order=start-first", "node b", "a:1 a:1 b:1 b:1", 2, 4},
		{"node a; service web replicas=4 image=1", "node b; node c", "a:1 a:1 b:1 c:1", 2, 3},
		{"node a; node b; service web replicas=3 image=1", "node c availability=pause", "a:1 a:1 b:1", 0, 3},
		{"node a cpu=4; service web replicas=4 image=1 cpu=1", "node b cpu=1", "a:1 a:1 a:1 b:1", 1, 3},
		{"node a zone=x; service web replicas=4 image=1 spread=zone", "node b zone=x; node c zone=y", "a:1 b:1 c:1 c:1", 3, 3},
		{"node a zone=x; service web replicas=2 image=1 constraint=node.labels.zone==x", "node b", "a:1 a:1", 0, 2},
		{"node a; service web replicas=2 image=1 strategy=binpack", "node b", "a:1 a:1", 0, 2},
	} {
		t.Run(c.before, func(t *testing.T) {
			s := newScenario(t, c.before)
			s.do(c.change, 2)
			moves := s.rebalance(false)
			s.do("settle; lead", 6)
			s.expectRunning(c.want)
			s.check(moves == c.moves && s.minRunning == c.minRunning, "got %d moves and at least %d running, want %d and %d", moves, s.minRunning, c.moves, c.minRunning)
			s.check(s.rebalance(false) == 0, "a second plan has moves")
		})
	}
}

func TestRebalanceMovesSinglesOnRequest(t *testing.T) {
	s := newScenario(t, "node a; service w; service x; service y; service z; service web")
	s.do("node b", 1)
	s.check(s.rebalance(false) == 0 && s.rebalance(true) == 2, "want no moves by default, and two on request")
}

func TestBlockedRebalanceStopsNothing(t *testing.T) {
	for _, obstacle := range []string{"node b cpu=0", "settle; node b state=down", "settle; node b availability=drain", "task t3 REJECTED", "settle; wait 11m; lead; settle"} {
		for _, order := range []string{"start-first", "stop-first"} {
			t.Run(order+" "+obstacle, func(t *testing.T) {
				s := newScenario(t, "node a cpu=2; service web replicas=2 image=1 cpu=1 update.order="+order)
				s.do("node b cpu=1", 1)
				s.check(s.rebalance(false) == 1, "want one move")
				s.do(obstacle, 10)
				s.expectRunning("a:1 a:1")
				s.expectStatus(skep.ServiceConvergence_CONVERGED)
				s.check(len(s.started) == 2 && strings.Contains(s.Text(), "not moved: "), "the move was not cancelled with a reason")
			})
		}
	}
}

func TestDrainedGlobalTaskDoesNotWaitForARemovedService(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 mode=global; service pinned update.order=start-first")
	s.do("node a availability=drain", 2)
	s.expectRunning("a:1")
	s.do("remove service pinned; settle", 0)
	s.check(s.stops("node a is drained") == 1, "the global task was not stopped")
}

func TestNewLeaderDoesNotRetryAFailedUpdateDuringAMove(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first update.failure=continue")
	s.do("node b; service web image=bad", 60)
	s.expect(api.UpdateStatus_COMPLETED, "a:1")
	s.do("node a availability=drain; settle; lead; settle", 0)
	s.expect(api.UpdateStatus_COMPLETED, "a:1")
	s.do("settle", 60)
	s.expect(api.UpdateStatus_COMPLETED, "b:1")
}

func TestCancelledDrainDoesNotExcuseAnUpdateThatFitsNowhere(t *testing.T) {
	s := newScenario(t, "node a cpu=2; service web image=slow replicas=2 cpu=1")
	s.do("node a availability=drain; force t1; force t2; node a availability=active", 2)
	s.do("service web image=2 cpu=3", 10)
	second, _ := s.Store.Read().Tasks.Get("t2")
	s.check(second.GetDesiredState() == api.TaskState_RUNNING, "the update went on to the second slot")
}
