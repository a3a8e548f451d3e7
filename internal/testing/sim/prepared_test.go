package sim_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// crowded lists services whose only task leaves no room for a second one on node a.
func crowded() []string {
	return []string{
		"", "port=80", "cpu=2", "per-node=1", "local=data cpu=2", "local=data local-data=hold port=80",
		"mode=global", "mode=global port=80", "port=80 update.order=start-first", "restart=none",
	}
}

func (s *scenario) expectUndisturbed() {
	s.t.Helper()
	first, _ := s.Store.Read().Tasks.Get("t1")
	s.check(first.GetDesiredState() == api.TaskState_RUNNING, "the working task was stopped")
}

func (s *scenario) expectMessage(parts ...string) {
	s.t.Helper()
	for _, part := range parts {
		s.check(strings.Contains(s.status().GetUpdate().GetMessage(), part), "the update's message lacks %q", part)
	}
}

func TestMissingImageStopsNothing(t *testing.T) {
	for _, options := range crowded() {
		for action, want := range map[string]api.UpdateStatus_UpdateState{
			"pause": api.UpdateStatus_PAUSED, "rollback": api.UpdateStatus_ROLLBACK_COMPLETED, "continue": api.UpdateStatus_COMPLETED,
		} {
			t.Run(options+" "+action, func(t *testing.T) {
				s := newScenario(t, "node a cpu=2; service web image=1 update.failure="+action+" "+options)
				s.do("service web image=missing", 20)
				s.expect(want, "a:1")
				s.expectUndisturbed()
				if action != "rollback" {
					s.expectStatus(skep.ServiceConvergence_FAILED)
				}
			})
		}
	}
}

func TestOldTaskServesUntilItsReplacementIsPrepared(t *testing.T) {
	for _, options := range crowded() {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a cpu=2; service web image=1 "+options)
			s.do("service web image=2; task t2 PREPARING; settle; lead", 30)
			s.expectUndisturbed()
			s.do("task t2 READY; settle", 0)
			next, _ := s.Store.Read().Tasks.Get("t2")
			s.check(next.GetDesiredState() == api.TaskState_READY, "the new task was started beside the old one")
			s.do("", 10)
			s.expect(api.UpdateStatus_COMPLETED, "a:2")
		})
	}
}

func TestRollbackPreparesFirst(t *testing.T) {
	s := newScenario(t, "node a; service web image=missing port=80")
	s.pushed = true
	s.do("", 60)
	s.do("service web image=2", 10)
	s.pushed = false
	s.do("rollback web", 10)
	s.expect(api.UpdateStatus_ROLLBACK_PAUSED, "a:2")
}

func TestNodeGoesDownDuringThePull(t *testing.T) {
	for _, options := range crowded()[:8] {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a cpu=2; service web image=1 "+options)
			s.do("service web image=missing; task t2 PREPARING; node a state=down", 30)
			s.do("node a state=ready", 20)
			s.expect(api.UpdateStatus_PAUSED, "a:1")
			s.expectUndisturbed()
		})
	}
}

func TestTaskThatCrashesDuringAFailedPullRestartsWithItsOwnSpec(t *testing.T) {
	s := newScenario(t, "node a; service web image=1")
	s.do("service web image=missing; task t2 PREPARING; task t1 FAILED", 30)
	s.expect(api.UpdateStatus_PAUSED, "a:1")
}

func TestPauseDuringThePullStopsNothing(t *testing.T) {
	s := newScenario(t, "node a; service web image=1")
	s.do("service web image=2; task t2 PREPARING; pause web", 10)
	s.expectUndisturbed()
	s.do("task t1 FAILED", 10)
	s.expect(api.UpdateStatus_PAUSED, "a:1")
	s.do("resume web", 10)
	s.expect(api.UpdateStatus_COMPLETED, "a:2")
}

func TestReplacementThatFitsNowhereStopsNothing(t *testing.T) {
	s := newScenario(t, "node a cpu=2; service web image=1 deadline=5s")
	s.do("service web cpu=3", 10)
	s.expectUndisturbed()
	s.expectMessage("update paused", "insufficient resources")
}

func TestStagedTaskTakesNoRoomFromOthers(t *testing.T) {
	s := newScenario(t, "node a cpu=3; service web image=1 cpu=1 replicas=2 per-node=2 delay=0s; settle; service db cpu=1 delay=0s")
	s.do("service web image=2; task t4 PREPARING; task t2 FAILED; task t3 FAILED; settle; lead", 3)
	s.expect(api.UpdateStatus_UPDATING, "a:1 a:2")
	for task := range s.Store.Read().TasksOf("db") {
		s.check(task.GetStatus().GetState() >= api.TaskState_RUNNING, "db was not restarted")
	}
}

func TestShrinkingNodeEvictsTheStagedTaskFirst(t *testing.T) {
	s := newScenario(t, "node a cpu=2; service web image=1 cpu=1")
	s.do("service web cpu=2; task t2 PREPARING; node a cpu=1", 5)
	s.expectUndisturbed()
	next, _ := s.Store.Read().Tasks.Get("t2")
	s.check(state.StopOf(next).Code == state.StopResources, "the staged task stayed")
}

func TestOldTaskStopsFirstIfItsReplacementCannotBePreparedBesideIt(t *testing.T) {
	const nodes = "node a cpu=2 network=overlay storage=x; node b cpu=2; network n subnet=10.0.0.0/29; volume v;"
	for name, c := range map[string]struct{ setup, change, want string }{
		"static address": {"service web image=1 network=n:10.0.0.5", "service web image=2", "a:2"},
		"cluster volume": {"service web image=1 volume=v", "service web image=2", "a:2"},
		"full network": {
			"service web image=1 network=n endpoint=dnsrr; settle; service rest network=n endpoint=dnsrr replicas=4",
			"service web image=2", "a:2",
		},
		"trading places": {
			"service web image=1 port=80 constraint=node.id==a; service api port=80 constraint=node.id==b",
			"service api constraint=none constraint=node.id==a; settle; service web constraint=none constraint=node.id==b", "b:1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, nodes+c.setup)
			s.do(c.change, 20)
			s.expect(api.UpdateStatus_COMPLETED, c.want)
		})
	}
}

func TestStaticAddressIsNotGivenUpForATaskThatFitsNowhere(t *testing.T) {
	s := newScenario(t, "node a network=overlay; network n subnet=10.0.0.0/24; service web image=1 network=n:10.0.0.5")
	s.do("service web constraint=node.labels.zone==typo", 20)
	s.expectUndisturbed()
}

func TestConstraintThatExcludesHeldDataFailsTheUpdate(t *testing.T) {
	for action, want := range map[string]api.UpdateStatus_UpdateState{
		"pause": api.UpdateStatus_PAUSED, "continue": api.UpdateStatus_PAUSED, "rollback": api.UpdateStatus_ROLLBACK_COMPLETED,
	} {
		t.Run(action, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 local=data local-data=hold update.failure="+action)
			s.do("node b; service web constraint=node.id==b", 10)
			s.expect(want, "a:1")
			s.expectUndisturbed()
			s.expectMessage("volume data is on node a", "'swarmctl volume move data --from a --to NODE'", "skep.local-data=leave-behind")
		})
	}
}

func TestAdviceForExcludedDataWorks(t *testing.T) {
	for name, steps := range map[string][]string{
		"move the data":    {"service web replicas=0", "release data a", "service web replicas=1"},
		"start without it": {"service web local-data=move"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 local=data local-data=hold")
			s.do("node b; service web constraint=node.id==b", 10)
			for _, step := range steps {
				s.do(step, 10)
			}
			s.check(strings.Join(s.running(), " ") == "b:1", "got %v", s.running())
		})
	}
}

func TestEvictedTaskKeepsItsVersionAfterAnAbandonedAttempt(t *testing.T) {
	s := newScenario(t, "node a cpu=2; node b cpu=2; service web replicas=2 image=1 cpu=2 update.parallelism=2")
	s.do("service web image=2; settle; service web image=3 update.parallelism=1; settle", 0)
	s.do("node b cpu=1; settle", 0)
	next, _ := s.Store.Read().Tasks.Get("t6")
	s.check(next.GetSlot() == 2 && next.GetSpec().GetContainer().GetImage() == "1", "the eviction updated a second slot")
}

func TestEvictedTaskKeepsItsVersionAfterARejectedAttemptOfAnEarlierUpdate(t *testing.T) {
	s := newScenario(t, "node a cpu=2; service web replicas=2 image=1 cpu=1 update.order=start-first update.failure=continue update.parallelism=2")
	s.do("service web image=missing cpu=0; settle; task t3 REJECTED; task t4 REJECTED; settle", 0)
	s.do("service web image=3 update.parallelism=1 update.delay=1h; settle; node b cpu=2; node a cpu=1; settle", 0)
	for task := range s.Store.Read().Tasks.All() {
		unreached := task.GetSlot() == 2 && model.Wanted(task.GetDesiredState())
		s.check(!unreached || task.GetSpec().GetContainer().GetImage() == "1", "the eviction updated a second slot")
	}
}

func TestSlotKeepsItsVersionIfTheNewOneIsRejected(t *testing.T) {
	for name, steps := range map[string][]string{
		"drain before the update":   {"node a availability=drain; settle; task t2 READY; settle; task t1 SHUTDOWN; settle; service web image=missing"},
		"drain during the pull":     {"service web image=missing; task t2 PREPARING; node a availability=drain"},
		"drain after an attempt":    {"service web image=missing; task t2 REJECTED; node a availability=drain"},
		"drain after the update":    {"service web image=missing", "node a availability=drain"},
		"restart before the update": {"task t1 FAILED; settle; service web image=missing"},
		"crash during the pull":     {"service web image=missing; task t2 PREPARING; task t1 FAILED"},
		"crash after the update":    {"service web image=missing", "task t1 FAILED"},
		"superseded update":         {"task t1 FAILED; settle; service web image=slow", "service web image=missing"},
	} {
		for _, options := range []string{"update.failure=continue", "update.failure=pause", "update.failure=continue update.order=start-first"} {
			t.Run(name+" "+options, func(t *testing.T) {
				s := newScenario(t, "node a; service web image=1 "+options)
				s.do("node b", 1)
				for _, step := range steps {
					s.do(step, 30)
				}
				s.do("lead", 60)
				s.check(s.minRunning == 1 && strings.HasSuffix(s.running()[0], ":1"), "got %v", s.running())
				s.expectStatus(skep.ServiceConvergence_FAILED)
				s.pushed = true
				s.do("service web image=2", 30)
				s.expectStatus(skep.ServiceConvergence_CONVERGED)
			})
		}
	}
}

func TestEvictedFallbackKeepsItsVersion(t *testing.T) {
	s := newScenario(t, "node a cpu=2; service web image=1 cpu=2 delay=0s update.failure=continue update.monitor=1h")
	s.do("task t1 FAILED; settle; service web image=missing", 30)
	s.do("node b cpu=2; node a cpu=1; settle", 0)
	for task := range s.Store.Read().Tasks.All() {
		s.check(!model.Wanted(task.GetDesiredState()) || task.GetSpec().GetContainer().GetImage() == "1", "the slot got the rejected version again")
	}
	s.do("", 30)
	s.check(strings.Join(s.running(), " ") == "b:1", "got %v", s.running())
}

func TestSlotThatRanTheNewVersionDoesNotFallBack(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.failure=continue update.monitor=1h")
	s.pushed = true
	s.do("service web image=missing", 10)
	s.pushed = false
	s.do("task t2 FAILED", 20)
	s.check(len(s.running()) == 0, "got %v", s.running())
}

func TestRejectedUpdateDoesNotRepeatAOneShotService(t *testing.T) {
	s := newScenario(t, "node a; service web image=once restart=on-failure update.failure=continue")
	s.do("service web image=missing", 30)
	s.check(len(s.started) == 1, "started %v", s.started)
}
