package deployserver

import (
	"slices"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestARenamedServiceIsPulledOnTheMachinesOfItsProject(t *testing.T) {
	t.Parallel()
	service := func(name string, replicas uint64, constraints ...string) *api.ServiceSpec {
		spec := stacktest.ContainerService(name, "web", replicas)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.Placement = &api.Placement{Constraints: constraints}
		return spec
	}
	for replicas, want := range map[uint64][]string{
		1: {"node.id==n0", "node.id==n1"},
		2: {"node.id==n0", "node.id==n1", "node.id==n2"},
	} {
		f := stacktest.New(t, 3)
		f.MustApply(stacktest.ServicePart(service("app_db", 1, "node.id==n1")))
		r := &run{leader: New(f.Planner, Config{}), record: &skep.StackDeploy{Id: "deploy"}}
		if pulled, err := r.pull(t.Context(), service("app_new", replicas), map[string]bool{"n0": true}); pulled || err != nil {
			t.Fatalf("got %t and %v before any pull", pulled, err)
		}
		var got []string
		for job := range f.Store.Read().Services.All() {
			if state.IsOneOff(job.Spec) {
				got = append(got, job.Spec.Task.Placement.Constraints...)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%d replicas: pulled on %q, want %q", replicas, got, want)
		}
	}
}
