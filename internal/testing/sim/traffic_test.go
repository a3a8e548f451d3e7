package sim_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func (s *scenario) expectWithdrawn(want int) {
	s.t.Helper()
	got := len(slices.DeleteFunc(s.Tasks(), func(t *api.Task) bool { return !state.Withdrawn(t) }))
	s.check(got == want, "%d tasks are withdrawn, want %d", got, want)
}

func TestWithdrawnTaskRunsForItsStopDelay(t *testing.T) {
	for name, c := range map[string]struct{ options, change, during, after string }{
		"start-first": {"update.order=start-first", "service web image=2", "a:1 a:2", "a:2"},
		"stop-first":  {"replicas=2", "service web image=2", "a:1 a:1", "a:1 a:2"},
		"global":      {"mode=global", "node b; task t2 RUNNING; service web image=2", "a:1 b:1", "a:2 b:1"},
		"scale-down":  {"replicas=2", "service web replicas=1", "a:1 a:1", "a:1"},
		"scale to 0":  {"", "service web replicas=0", "a:1", ""},
		"drain":       {"update.order=start-first", "node b; node a availability=drain", "a:1 b:1", "b:1"},
		"rebalance":   {"replicas=2", "node b; move t2 b", "a:1 a:1", "a:1 b:1"},
		"rollback": {
			"update.order=start-first rollback.order=start-first stop-delay=0",
			"service web stop-delay=20s; service web image=2 stop-delay=0;" +
				"task t2 RUNNING; task t1 SHUTDOWN; rollback web",
			"a:1 a:2", "a:1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 traefik=true "+c.options)
			s.do(c.change, 10)
			s.do("lead", 9)
			s.expectWithdrawn(1)
			s.expectStatus(skep.ServiceConvergence_PROGRESSING)
			s.check(strings.Join(s.running(), " ") == c.during, "got %v at first, want %s", s.running(), c.during)
			s.do("", 3)
			s.check(strings.Join(s.running(), " ") == c.after, "got %v after the delay, want %s", s.running(), c.after)
		})
	}
}

func TestStopsWithoutDelay(t *testing.T) {
	for name, c := range map[string]struct{ options, change string }{
		"turned off":           {"replicas=2 stop-delay=0", "service web replicas=1"},
		"not routed":           {"replicas=2 traefik=false", "service web replicas=1"},
		"host port":            {"replicas=2 port=80", "service web replicas=1"},
		"host port removed":    {"replicas=2 port=80", "service web port=none; task t3 READY"},
		"only replica":         {"", "service web image=2; task t2 READY"},
		"all replicas at once": {"replicas=2 update.parallelism=0", "service web image=2; task t3 READY; task t4 READY"},
		"only replica drained": {"", "node a availability=drain; task t2 READY"},
		"forced drain":         {"replicas=2", "node a availability=drain; force t1"},
		"service removed":      {"replicas=2", "remove service web"},
		"task failed":          {"replicas=2", "task t1 FAILED"},
		"node down":            {"replicas=2", "node a state=down"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "node a; node b; service web image=1 traefik=true "+c.options)
			s.do(c.change+"; settle", 0)
			s.expectWithdrawn(0)
			first, _ := s.Store.Read().Tasks.Get("t1")
			second, _ := s.Store.Read().Tasks.Get("t2")
			s.check(max(first.GetDesiredState(), second.GetDesiredState()) > api.TaskState_RUNNING, "nothing stopped")
		})
	}
}

func TestStopDelayEndsEarly(t *testing.T) {
	for _, event := range []string{
		"remove service web", "service web stop-delay=0", "node a state=down", "node a availability=drain; force t1",
		"task t2 FAILED",
	} {
		t.Run(event, func(t *testing.T) {
			s := newScenario(t, "node a; node b; service web image=1 replicas=2 stop-delay=1h")
			s.do("service web image=2", 1)
			s.expectWithdrawn(1)
			s.do(event+"; settle", 0)
			s.expectWithdrawn(0)
		})
	}
}

func TestStopDelayRestartsAfterTheClockIsSetBack(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 replicas=2 traefik=true")
	s.do("service web replicas=1", 5)
	s.do("wait -1h; lead", 19)
	s.expectWithdrawn(1)
	s.do("", 2)
	s.expectRunning("a:1")
}

func TestWithdrawnTaskKeepsItsAddressAndReservation(t *testing.T) {
	s := newScenario(t, "network n subnet=10.0.1.0/24; node a cpu=2 network=overlay;"+
		"service web image=1 replicas=2 cpu=1 traefik=true network=n")
	s.do("service web replicas=1; settle", 0)
	withdrawn, _ := s.Store.Read().Tasks.Get("t2")
	address, _, _ := strings.Cut(withdrawn.GetNetworks()[0].GetAddresses()[0], "/")
	s.do("service big cpu=1; settle; service static network=n:"+address, 19)
	s.check(len(s.started) == 2, "a task started beside the withdrawn one")
	s.do("", 2)
	s.check(len(s.started) == 4, "the waiting tasks did not start")
}

func TestDefaultDeadlinesDoNotCountStopDelays(t *testing.T) {
	pass := func(s *scenario, script string) {
		s.do(script, 2)
		for range 3 {
			s.do("wait 14m", 2)
			s.check(s.stops("at the deadline") == 0, "a task was stopped at the deadline")
			s.do("wait 1m", 2)
		}
	}
	t.Run("drain", func(t *testing.T) {
		s := newScenario(t, "node a; service web image=1 replicas=3 stop-delay=15m; service proxy mode=global")
		pass(s, "node b; node a availability=drain")
		s.expectRunning("b:1 b:1 b:1")
		s.check(s.stops("node a is drained") == 4, "not every task left in order")
	})
	t.Run("update that needs the room of a withdrawn task", func(t *testing.T) {
		s := newScenario(t, "node a cpu=3; service web image=1 replicas=2 cpu=1 stop-delay=15m update.order=start-first")
		pass(s, "service web image=2")
		s.expect(api.UpdateStatus_COMPLETED, "a:2 a:2")
	})
}

func TestSlotsThatAnUpdateHasNotReachedKeepTheirVersion(t *testing.T) {
	for _, order := range []string{"stop-first", "start-first"} {
		for name, event := range map[string]string{
			"drain":        "node a availability=drain",
			"forced drain": "node a availability=drain; force t2; force t3; force t4",
			"node down":    "node a state=down",
			"node removed": "remove node a",
			"reboot": "node a state=down; node b availability=pause; settle; node a state=ready;" +
				"task t2 FAILED; task t3 FAILED",
			"quick reboot": "task t2 SHUTDOWN; task t3 SHUTDOWN; task t4 SHUTDOWN",
			"relabelled":   "node a zone=y",
			"shrunk":       "node a cpu=1",
			"rebalance":    "move t2 b; move t3 b",
		} {
			t.Run(order+" "+name, func(t *testing.T) {
				s := newScenario(t, "node a zone=x cpu=9; service web image=good replicas=4 cpu=1 "+
					"constraint=node.labels.zone==x update.failure=continue update.delay=5m update.order="+order)
				s.do("node b zone=x cpu=9; service web image=crash", 2)
				s.do(event, 10)
				s.do("lead", 20)
				good := 0
				for _, task := range s.Tasks() {
					node, _ := s.Store.Read().Nodes.Get(task.GetNodeId())
					image := task.GetSpec().GetContainer().GetImage()
					s.check(task.GetSlot() == 1 || image == "good", "slot %d got the new version", task.GetSlot())
					up := node != nil && node.GetStatus().GetState() == api.NodeStatus_READY
					if up && image == "good" && task.GetStatus().GetState() == api.TaskState_RUNNING {
						good++
					}
				}
				s.check(good == 3, "%d tasks of the old version run, want 3", good)
			})
		}
	}
}

func TestShrinkingNodeKeepsTheVersionOfSlotsWithAnAbandonedStandby(t *testing.T) {
	s := newScenario(t, "node a cpu=9; service web image=1 replicas=3 cpu=1 update.delay=5m")
	s.do("node a state=down", 2)
	s.do("service web image=2", 2) // the update stops the standbys, and stages tasks that get no node
	s.do("node a state=ready", 10)
	s.expect(api.UpdateStatus_UPDATING, "a:1 a:1 a:2")
	s.do("node b cpu=9; node a cpu=0", 10)
	s.expect(api.UpdateStatus_UPDATING, "b:1 b:1 b:2")
}

func TestUpdateReachesSlotsThatMoved(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 replicas=3 update.delay=20s")
	s.do("node b; service web image=2", 2)
	s.do("node a availability=drain", 10)
	s.expect(api.UpdateStatus_UPDATING, "b:1 b:1 b:2")
	s.do("", 60)
	s.expect(api.UpdateStatus_COMPLETED, "b:2 b:2 b:2")
}

func TestSlotsMoveToTheRestoredVersionDuringARollback(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 replicas=3 rollback.delay=5m")
	s.do("service web image=2", 20)
	s.do("node b; rollback web", 2)
	s.do("node a availability=drain", 10)
	s.expect(api.UpdateStatus_ROLLBACK_STARTED, "b:1 b:1 b:1")
}
