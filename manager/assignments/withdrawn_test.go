package assignments_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/manager/assignments"
	"skep/store"
)

func TestNodeLearnsOfAWithdrawalOnlyAtTheRelease(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{Freeze: true})
	create(t, s, newTask("t", api.TaskState_RUNNING))
	snapshot, changes := s.SubscribeWhere(assignments.AffectsAssignments, 10, store.NodeTasks(node))
	defer changes.Close()
	set, w := assignments.NewSet(node), &worker{t: t, store: s}
	w.apply(set.Complete(snapshot))
	edit := func(change func(*api.Task)) []*api.AssignmentsMessage {
		_, err := store.Edit(t.Context(), s, "t", nil, func(task *api.Task) error { change(task); return nil })
		if err != nil {
			t.Fatal(err)
		}
		commits, _ := changes.Take()
		return set.Apply(s.Read(), commits)
	}
	desired := func(m []*api.AssignmentsMessage) api.TaskState {
		return m[0].GetChanges()[0].GetAssignment().GetTask().GetDesiredState()
	}

	if sent := edit(func(task *api.Task) {
		task.DesiredState = api.TaskState_REMOVE
		state.SetWithdrawn(task, time.Now())
	}); len(sent) != 0 {
		t.Errorf("the withdrawal was sent: %v", sent)
	}
	if got := desired(assignments.NewSet(node).Complete(s.Read())); got != api.TaskState_RUNNING {
		t.Errorf("a new session got desired state %s, want RUNNING", got)
	}
	if got := desired(edit(state.SetReleased)); got != api.TaskState_REMOVE {
		t.Errorf("the release sent desired state %s, want REMOVE", got)
	}
}
