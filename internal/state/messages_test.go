package state

import (
	"testing"

	"skep/api"
)

// Each reader must recognize what its writer returns today, and what release 0.13.0 has stored.
func TestReadersOfMessages(t *testing.T) {
	t.Parallel()
	task := func(text string) *api.Task { return &api.Task{Status: &api.TaskStatus{Err: text}} }
	paused := func(reason string) *api.UpdateStatus { return &api.UpdateStatus{Message: "update paused " + reason} }
	cases := map[string]struct {
		written, stored string
		recognizes      func(text string) bool
	}{
		"a full network": {
			NoFreeAddress("back"), "network back has no free address",
			func(text string) bool { return AwaitsFreeAddress(task(text), "back") },
		},
		"an exit": {
			ExitError(3), "task: non-zero exit (3)",
			func(text string) bool { return ExitedWithError(task(text)) },
		},
		"a late task": {
			DueToLateTask("t1", "is slow"), "because task t1 did not start within 5m0s",
			func(text string) bool { return BlamesLateTask(paused(text), "t1") },
		},
		"a failed task": {
			DueToTask + "t1", "due to failure or early termination of task t1",
			func(text string) bool { return FailedTaskID(text) == "t1" },
		},
		"a problem": {
			DueToProblem("no node fits"), "because no node fits",
			func(text string) bool {
				_, found := ProblemOfUpdate(paused(text))
				return found
			},
		},
		"an automatic rollback": {
			AutomaticRollbackMessage("due to x"), "update rolled back due to x",
			func(text string) bool {
				return RolledBackByItself(&api.UpdateStatus{State: api.UpdateStatus_ROLLBACK_STARTED, Message: text})
			},
		},
		"old tasks remain": {
			CompletionMessage(nil, OldTasksRemain, 2), "update completed with failures: 2 old task(s) still running",
			func(text string) bool {
				return OutcomeOf(&api.UpdateStatus{State: api.UpdateStatus_COMPLETED, Message: text}) == OldTasksRemain
			},
		},
		"a failed health check": {
			UnhealthyError, "task: unhealthy container",
			func(text string) bool { return Unhealthy(task(text)) },
		},
		"a blocked demotion": {
			DemotionWaitsMessage("x"), "demotion waits: x",
			func(text string) bool { return DemotionWaits(&api.NodeStatus{Message: text}) },
		},
	}
	for reader, c := range cases {
		for writer, other := range cases {
			for _, text := range []string{other.written, other.stored} {
				if got := c.recognizes(text); got != (reader == writer) {
					t.Errorf("the reader of %s returns %t for %q", reader, got, text)
				}
			}
		}
	}
}

func TestOutOfMemoryReadsItsError(t *testing.T) {
	t.Parallel()
	const storedByRelease13 = "task: non-zero exit (137): out of memory (limit 32MiB)"
	for _, text := range []string{OutOfMemoryError(&api.Task{}), storedByRelease13} {
		if !OutOfMemory(&api.Task{Status: &api.TaskStatus{Err: text}}) {
			t.Errorf("%q is not recognized", text)
		}
	}
}
