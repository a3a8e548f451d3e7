package state

import (
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
)

func labelled(key, value string) *api.Task {
	return &api.Task{Annotations: &api.Annotations{Labels: map[string]string{key: value}}}
}

func TestEveryStopReasonRoundTrips(t *testing.T) {
	t.Parallel()
	for code := StopUpdated; code <= StopUnrecognized; code++ {
		for manner := Orderly; manner <= StoppedFirst; manner++ {
			want := Stop{Code: code, Manner: manner}
			if strings.Contains(code.sentence(), "%s") {
				want.Name = "a is down %s" // a name must not be mistaken for part of the sentence
			}
			task := &api.Task{}
			SetStopped(task, want)
			if got := StopOf(task); got != want || task.DesiredState != api.TaskState_SHUTDOWN {
				t.Errorf("%q: got %+v and desired state %v, want %+v", want, got, task.DesiredState, want)
			}
		}
	}
}

// Released managers match on these words.
func TestReleasedSentences(t *testing.T) {
	t.Parallel()
	rollingBack := &api.UpdateStatus{State: api.UpdateStatus_ROLLBACK_STARTED, Message: AutomaticRollbackMessage("due to x")}
	for want, got := range map[string]string{
		"the service was updated":     Stop{Code: StopUpdated}.String(),
		"the service was rolled back": Stop{Code: StopRolledBack}.String(),
		"node a is drained":           Stop{Code: StopNodeDrained, Name: "a"}.String(),
		"demotion waits: x":           DemotionWaitsMessage("x"),

		"update completed with failures: a new task failed in every slot": CompletionMessage(nil, FailedInEverySlot, 0),
		"rollback completed: update rolled back due to x":                 CompletionMessage(rollingBack, Succeeded, 0),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOutcomeRoundTrips(t *testing.T) {
	t.Parallel()
	for final, current := range map[api.UpdateStatus_UpdateState]*api.UpdateStatus{
		api.UpdateStatus_COMPLETED: {State: api.UpdateStatus_UPDATING},
		api.UpdateStatus_ROLLBACK_COMPLETED: {
			State: api.UpdateStatus_ROLLBACK_STARTED, Message: AutomaticRollbackMessage("due to x"),
		},
	} {
		if got := OutcomeOf(current); got != Unfinished {
			t.Errorf("%v has outcome %v", current, got)
		}
		for _, want := range []Outcome{Succeeded, OldTasksRemain, FailedInEverySlot} {
			status := &api.UpdateStatus{State: final, Message: CompletionMessage(current, want, 2)}
			if got := OutcomeOf(status); got != want {
				t.Errorf("%v has outcome %v, want %v", status, got, want)
			}
		}
	}
}

func TestTaskLabelsKeepTheirEncoding(t *testing.T) {
	t.Parallel()
	at := time.Date(2025, 1, 2, 3, 4, 5, 6, time.UTC)
	stored := labelled(ReconnectedLabel, "2024-01-01T00:00:00Z")
	task := &api.Task{Annotations: stored.Annotations}
	SetReplaces(task, "old")
	SetOutgoing(task, true)
	SetTries(task, 3)
	SetStart(task, Start{ManagerTime: at, NodeTime: at.Add(time.Second)})
	SetDisconnected(task, true, at)
	SetMoveCancelled(task, "no room")
	SetMove(task, Move{Deadline: at, Target: "n2"})
	want := map[string]string{
		"skep.replaces": "old", "skep.outgoing": "true", "skep.tries": "3",
		"skep.ran":          "2025-01-02T03:04:05.000000006Z 2025-01-02T03:04:06.000000006Z",
		"skep.disconnected": "2025-01-02T03:04:05.000000006Z",
		"skep.move":         "2025-01-02T03:04:05.000000006Z n2",
	}
	if !maps.Equal(task.Annotations.Labels, want) {
		t.Errorf("got %v, want %v", task.Annotations.Labels, want)
	}
	if rest := WithoutTaskLabels(want); len(rest) > 0 {
		t.Errorf("LabelsOn does not list %v", rest)
	}
	if len(stored.Annotations.Labels) != 1 || ReconnectedAt(stored).IsZero() {
		t.Errorf("the stored task changed: %v", stored)
	}
}

func TestTakeoverKeepsItsEncoding(t *testing.T) {
	t.Parallel()
	record := Takeover{
		Phase: skep.TakeoverStatusResponse_FINISHING, Stale: []string{"a", "b"},
		Demoting:   map[string]TakeoverHost{"e": {Swarmd: "s", From: "/from", To: "/to", SocketID: "7"}},
		GraceUntil: time.Date(2025, 1, 2, 3, 4, 5, 0, time.UTC),
	}
	want := map[string]string{
		"phase": "FINISHING", "stale-tasks": "a b", "grace-until": "2025-01-02T03:04:05Z",
		"e.swarmd": "s", "e.from": "/from", "e.to": "/to", "e.socket": "7",
	}
	if got := record.Resource().Annotations.Labels; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := TakeoverOf(record.Resource()); !reflect.DeepEqual(got, record) {
		t.Errorf("got %+v, want %+v", got, record)
	}
}
