package deployclient

import (
	"testing"

	"skep/api"
	"skep/internal/project/compose"
	"skep/internal/state"
)

func TestProjectWithoutLimitsSaysSo(t *testing.T) {
	t.Parallel()
	spec := &api.ServiceSpec{Annotations: &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true"}}}
	if got := wireService(compose.Service{Spec: spec}).Limits; got != "{}" {
		t.Errorf("got %q, want {}, because the leader keeps the deployed limits if the field is empty", got)
	}
}

func TestRollbackKeepsTheLimitsOfItsRevision(t *testing.T) {
	t.Parallel()
	container := &api.ContainerSpec{}
	state.SetLimits(container, state.Limits{CPUShares: 512})
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true"}},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
	}
	if got := wireService(compose.Service{Spec: spec}).Limits; got != "" {
		t.Errorf("got %q, which would replace the limits in the spec", got)
	}
}
