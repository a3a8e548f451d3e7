package ingress

import (
	"testing"

	"pgregory.net/rapid"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/storetest"
)

func TestHeldMatchesRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &Held{} }, storetest.AnyWrite, randomPorts)
}

// randomPorts gives a task other ports, or marks it.
func randomPorts(t *rapid.T, tx *store.Tx) {
	for task := range tx.Tasks.All() {
		task = model.Shallow(task)
		targets := rapid.SliceOfN(rapid.Uint32Range(80, 82), 0, 3).Draw(t, "targets")
		if rapid.Bool().Draw(t, "mark") {
			state.SetMissedPorts(task, Entries(endpoint(targets...).GetPorts()))
		} else {
			task.Endpoint = endpoint(targets...)
		}
		if err := tx.Update(task); err != nil {
			t.Fatal(err)
		}
		return
	}
}

func endpoint(targets ...uint32) *api.Endpoint {
	e := &api.Endpoint{}
	for _, target := range targets {
		e.Ports = append(e.Ports, &api.PortConfig{PublishedPort: 8080, TargetPort: target})
	}
	return e
}

func TestWhichTasksExtendAList(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state, desired api.TaskState
		endpoint       *api.Endpoint
		want           int
	}{
		"waiting":                {api.TaskState_PENDING, api.TaskState_READY, endpoint(80), 2},
		"stopping":               {api.TaskState_RUNNING, api.TaskState_REMOVE, endpoint(80), 2},
		"stopped before a start": {api.TaskState_PREPARING, api.TaskState_SHUTDOWN, endpoint(80), 1},
		"exited":                 {api.TaskState_FAILED, api.TaskState_SHUTDOWN, endpoint(81, 80), 2},
		"of an earlier release":  {api.TaskState_FAILED, api.TaskState_SHUTDOWN, endpoint(80), 1},
		"same target":            {api.TaskState_RUNNING, api.TaskState_RUNNING, endpoint(81), 1},
	} {
		var h Held
		h.Apply(store.Change{Kind: store.KindTask, New: &api.Task{
			DesiredState: c.desired, Status: &api.TaskStatus{State: c.state}, Endpoint: c.endpoint,
		}})
		if got, _ := h.Extend(endpoint(81).GetPorts()); len(got) != c.want || got[0].GetTargetPort() != 81 {
			t.Errorf("%s: got %v, want %d entries of which the first has target 81", name, got, c.want)
		}
	}
}
