package healthreport_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// endFromOutside lets a task exit with status 0, and stores what became of its container.
func (w *world) endFromOutside(taskID string, c state.EndedContainer) {
	w.Do(w.t, func(tx *store.Tx) error {
		t, _ := tx.Tasks.Get(taskID)
		t = model.Shallow(t)
		t.Status = &api.TaskStatus{State: api.TaskState_COMPLETE, AppliedAt: timestamppb.New(tx.Now())}
		state.SetEndedContainer(t, c)
		return tx.Update(t)
	})
	w.Settle(w.t)
}

func TestReplicaThatStaysStoppedRaisesNoOtherAlarm(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	w.endFromOutside("t1", state.EndedContainer{BlocksSlot: true, Held: true, StoppedAt: w.Cluster.Now()})
	w.Wait(14 * time.Minute)
	for _, p := range w.report().Problems {
		if p.Severity == skep.Problem_CRITICAL {
			t.Errorf("got %v", p)
		}
	}
}

func TestReplacementAfterASignalIsReportedForADay(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startDatabase()
	warning := step{
		func(w *world) { w.endFromOutside("t1", state.EndedContainer{StoppedAt: w.Cluster.Now()}) },
		"task db.1 was stopped from outside and replaced", "a copy taken then may be inconsistent", "'swarmctl stop'",
	}.take(w, problem.StoppedFromOutside, skep.Problem_WARNING)
	w.Wait(day)
	if problem.Unresolved(w.report().Problems)[warning.Id] {
		t.Error("the warning outlasts a day")
	}
}
