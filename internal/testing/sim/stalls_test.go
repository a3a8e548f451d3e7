package sim_test

import (
	"testing"

	"skep/api"
	"skep/model"
)

func (s *scenario) expectWanted(want bool, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		t, exists := s.Store.Read().Tasks.Get(id)
		s.check((exists && model.Wanted(t.GetDesiredState())) == want, "task %s: want wanted=%t", id, want)
	}
}

func TestStallKeepsBothSidesOfAHandover(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"replicas=1", "mode=global"} {
		t.Run(mode, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 update.order=start-first "+mode)
			s.do("service web image=slow", 2)
			s.do("node a state=down; settle; lead", 30)
			s.do("node a state=ready", 10)
			s.expectWanted(true, "t1", "t2")
			s.do("task t2 RUNNING", 10)
			s.expect(api.UpdateStatus_COMPLETED, "a:slow")
		})
	}
}

func TestStalledHandoverContinuesOnAnotherNode(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first")
	s.do("service web image=slow", 2)
	s.do("node b; node a state=down", 1)
	s.expectWanted(true, "t1", "t3")
	s.expectWanted(false, "t2")
	s.do("task t3 RUNNING", 1)
	s.expectWanted(false, "t1")
}

func TestOldVersionFailsOverWhenItsSuccessorFails(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first")
	s.do("service web image=slow", 2)
	s.do("node b; node a state=down", 1)
	s.do("task t3 FAILED", 10)
	s.do("node a state=ready", 2)
	s.expect(api.UpdateStatus_PAUSED, "b:1")
}

func TestRebootDuringAHandoverFailsNoUpdate(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 update.order=start-first")
	s.do("service web image=2; settle; task t2 STARTING; node a state=down", 30)
	s.do("node a state=ready; settle; task t1 FAILED; task t2 FAILED", 20)
	s.expect(api.UpdateStatus_COMPLETED, "a:2")
}

// The second attempt has a node while it waits for the restart delay, but that node is as silent as the old task's.
func TestStallKeepsTheOldTaskWhileASecondAttemptWaits(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"replicas=1", "mode=global"} {
		t.Run(mode, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 delay=10s update.order=start-first update.ratio=1 "+mode)
			s.do("service web image=2; settle; task t2 FAILED", 2)
			s.expectWanted(true, "t1", "t3")
			s.do("node a state=down", 30)
			s.expectWanted(true, "t1")
			s.do("node a state=ready", 30)
			s.expect(api.UpdateStatus_COMPLETED, "a:2")
		})
	}
}

func TestStallKeepsTheOldTaskWhileASecondAttemptWaitsElsewhere(t *testing.T) {
	t.Parallel()
	for outcome, keepsOld := range map[string]bool{"RUNNING": false, "FAILED": true} {
		t.Run(outcome, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 delay=10s update.order=start-first update.ratio=1")
			s.do("node b; service web image=slow; settle; task t2 FAILED", 2)
			s.do("node a state=down", 30)
			s.expectWanted(true, "t1", "t3")
			s.do("task t3 "+outcome+"; node a state=ready", 1)
			s.expectWanted(keepsOld, "t1")
		})
	}
}
