package orchestrator

import (
	"strconv"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/internal/state"
	"skep/store/loop"
	"skep/store/loop/looptest"
)

func specWithImage(image string) *api.TaskSpec {
	return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
}

func v1(t *api.Task) { t.Spec, t.SpecVersion = specWithImage("one"), &api.Version{Index: 1} }
func v2(t *api.Task) { t.Spec, t.SpecVersion = specWithImage("two"), &api.Version{Index: 2} }

// slotInUpdate places tasks, oldest first, on a node. It returns their service, which goes from v1 to v2.
func slotInUpdate(t *testing.T, status api.UpdateStatus_UpdateState, tasks []*api.Task) (*planner, *api.Service) {
	t.Helper()
	c := looptest.New()
	c.Draw(t, "node a")
	for i, task := range tasks {
		task.Id = "t" + strconv.Itoa(i+1)
		task.NodeId = "a"
	}
	p := &planner{orchestrator: &orchestrator{view: &view{}}, env: &loop.Env{Now: testTime()}, s: c.Store.Read()}
	return p, &api.Service{
		Spec:                &api.ServiceSpec{Task: specWithImage("two")},
		SpecVersion:         &api.Version{Index: 2},
		PreviousSpec:        &api.ServiceSpec{Task: specWithImage("one")},
		PreviousSpecVersion: &api.Version{Index: 1},
		UpdateStatus:        &api.UpdateStatus{State: status, StartedAt: timestamppb.New(testTime())},
	}
}

func TestUpdateStates(t *testing.T) {
	t.Parallel()
	sameSpec := func(t *api.Task) { t.Spec = specWithImage("two") }
	missesPort := func(t *api.Task) { state.SetMissedPorts(t, []state.PortEntry{{}}) }
	noProcess := func(t *api.Task) {
		t.Status.RuntimeStatus = &api.TaskStatus_Container{Container: &api.ContainerStatus{ContainerId: "c"}}
	}
	for _, c := range []struct {
		name        string
		want        updateState
		todo, tried int
		tasks       []*api.Task
	}{
		{"already up to date", updateSkipped, 0, 0, []*api.Task{taskIn(api.TaskState_RUNNING, v1, sameSpec)}},
		{"not reached", updatePending, 1, 0, []*api.Task{taskIn(api.TaskState_RUNNING, v1)}},
		{"handover", updateStarting, 0, 1, []*api.Task{
			taskIn(api.TaskState_RUNNING, v1),
			taskIn(api.TaskState_STARTING, v2),
		}},
		{"new task has no process", updateStarting, 0, 1, []*api.Task{
			taskIn(api.TaskState_RUNNING, v1),
			taskIn(api.TaskState_RUNNING, v2, noProcess),
		}},
		{"new task was just evicted", updateStarting, 0, 1, []*api.Task{taskIn(api.TaskState_STARTING, v2, stoppedFor(state.StopResources))}},
		{"new task misses a port", updateOvertaken, 1, 1, []*api.Task{taskIn(api.TaskState_STARTING, v2, missesPort)}},
		{"handover failed once", updateRetry, 1, 1, []*api.Task{
			taskIn(api.TaskState_RUNNING, v1),
			taskIn(api.TaskState_FAILED, v2, stoppedFor(state.NoStopReason)),
		}},
		{"fell back", updateRefused, 0, 1, []*api.Task{
			taskIn(api.TaskState_REJECTED, v2, stoppedFor(state.NoStopReason)),
			taskIn(api.TaskState_RUNNING, v1),
		}},
		{"new task is ready", updateMonitored, 0, 1, []*api.Task{taskIn(api.TaskState_RUNNING, v2)}},
		{"new task restarts", updateMonitored, 0, 1, []*api.Task{
			taskIn(api.TaskState_FAILED, v2, stoppedFor(state.NoStopReason)),
			taskIn(api.TaskState_STARTING, v2),
		}},
	} {
		p, svc := slotInUpdate(t, api.UpdateStatus_UPDATING, c.tasks)
		r, at := newRollout(svc), slotID{number: 1}
		r.put(at, &progress{state: updatePending})
		r.put(at, p.progress(svc, r, at, c.tasks))
		if got := r.slots[at].state; got != c.want {
			t.Errorf("%s: got state %d, want %d", c.name, got, c.want)
		}
		if r.todo() != c.todo || r.tried() != c.tried {
			t.Errorf("%s: got %d to do and %d tried, want %d and %d", c.name, r.todo(), r.tried(), c.todo, c.tried)
		}
	}
}
