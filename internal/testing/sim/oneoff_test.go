package sim_test

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

func TestHeldTaskDoesNotStartByItself(t *testing.T) {
	s := newScenario(t, "node a")
	s.Do(t, func(tx *store.Tx) error {
		labels := map[string]string{state.OneOffLabel: "db", state.HeldLabel: "true"}
		return tx.Create(&api.Service{
			Id: "web", SpecVersion: &api.Version{}, JobStatus: &api.JobStatus{JobIteration: &api.Version{}},
			Spec: &api.ServiceSpec{
				Annotations: &api.Annotations{Name: "web", Labels: labels},
				Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}},
				Task: &api.TaskSpec{
					Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "1"}},
					Restart: &api.RestartPolicy{Condition: api.RestartPolicy_NONE},
				},
			},
		})
	})
	for _, event := range []string{
		"node b", "node a state=down", "node a state=ready", "node a availability=drain", "node a availability=active",
	} {
		s.do(event, 2)
		s.Lead()
		s.do("wait 20s", 2)
		if tasks := s.Tasks(); len(tasks) != 1 || tasks[0].GetDesiredState() == api.TaskState_COMPLETE {
			t.Fatalf("after %q:\n%s", event, s.Text())
		}
	}
}
