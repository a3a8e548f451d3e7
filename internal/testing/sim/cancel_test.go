package sim_test

import (
	"slices"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

func TestCancelledTaskDoesNotFailAnUpdate(t *testing.T) {
	for name, c := range map[string]struct{ options, steps string }{
		"stop-first":       {"", "task t1 SHUTDOWN; task t2 CANCELLED"},
		"while it waits":   {"", "task t2 CANCELLED"},
		"rollback action":  {"update.failure=rollback", "task t1 SHUTDOWN; task t2 CANCELLED"},
		"never restarted":  {"restart=none", "task t1 SHUTDOWN; task t2 CANCELLED"},
		"start-first":      {"update.order=start-first restart=none", "task t2 CANCELLED"},
		"global":           {"mode=global restart=none", "task t1 SHUTDOWN; task t2 CANCELLED"},
		"leader change":    {"", "task t1 SHUTDOWN; task t2 CANCELLED; lead"},
		"paused meanwhile": {"", "task t1 SHUTDOWN; pause web; task t2 CANCELLED; settle; resume web"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 delay=1h "+c.options)
			s.do("service web image=2;"+c.steps, 0)
			s.check(s.status().GetState() == skep.ServiceConvergence_PROGRESSING, "before the loops ran: %v", s.status())
			s.do("", 1)
			s.expect(api.UpdateStatus_UPDATING, "a:2")
			s.check(s.status().GetRestarts() == 0, "got %v, want no restarts", s.status())
			s.do("", 30)
			s.expect(api.UpdateStatus_COMPLETED, "a:2")
			s.expectStatus(skep.ServiceConvergence_CONVERGED)
		})
	}
}

func TestCancelledTaskIsNoRestartAttempt(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 attempts=2 delay=1s")
	s.do("task t1 FAILED; wait 2s; task t2 CANCELLED", 0)
	s.check(s.status().GetState() != skep.ServiceConvergence_FAILED, "got %v", s.status())
	s.do("", 2)
	s.do("task t3 FAILED", 3)
	s.check(strings.Join(s.running(), " ") == "a:1", "the second attempt was not made")
}

func TestRebalanceSurvivesACancelledReplacement(t *testing.T) {
	s := newScenario(t, "node a; service web image=1 replicas=2")
	s.do("node b; move t2 b; task t3 CANCELLED", 5)
	s.check(strings.Join(s.running(), " ") == "a:1 b:1", "the task did not move")
}

func TestFailureThatMentionsACancellationIsTriedOnceMore(t *testing.T) {
	for _, options := range []string{"restart=none", "restart=none update.order=start-first", "restart=none mode=global"} {
		t.Run(options, func(t *testing.T) {
			s := newScenario(t, "node a; service web image=1 "+options)
			s.do("service web image=cancelling", 60)
			s.check(len(s.Tasks()) == 3, "want the old task and two attempts")
			svc, _ := s.Store.Read().Services.Get("web")
			s.check(model.UpdatePaused(svc), "the update is not paused")
			s.check(strings.Contains(s.status().GetReason(), "context canceled"), "got %v", s.status())
		})
	}
}

func TestFailuresThatMentionACancellationAreACrashLoop(t *testing.T) {
	s := newScenario(t, "retain 100; node a; service web image=cancelling delay=5s backoff=20s")
	s.do("", 50)
	// Pairs of attempts begin at 0, 5, 15, 35 and 55 seconds.
	failures := len(slices.DeleteFunc(s.Tasks(), func(t *api.Task) bool { return !model.EndedByItself(t) }))
	s.check(failures == 5, "%d tasks failed in a minute, want 5", failures)
	for range 20 {
		s.do("", 1)
		s.check(strings.Contains(s.status().GetReason(), "times in a row"), "got %v", s.status())
	}
}
