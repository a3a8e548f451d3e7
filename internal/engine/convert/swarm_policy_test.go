package convert

import (
	"testing"

	"github.com/moby/moby/api/types/swarm"

	"skep/api"
	"skep/internal/state"
)

func TestPartialSwarmUpdateKeepsTheLocalDataPolicy(t *testing.T) {
	t.Parallel()
	old := &api.ClusterSpec{Annotations: &api.Annotations{Labels: map[string]string{state.LocalDataLabel: "hold"}}}
	for want, labels := range map[state.LocalDataPolicy]map[string]string{
		state.LocalDataHold: nil,
		state.LocalDataMove: {state.LocalDataLabel: "move"},
	} {
		spec, err := ParseSwarmUpdate(old, swarm.Spec{Labels: labels})
		if got := state.LocalDataPolicyOf(spec.GetAnnotations()); err != nil || got != want {
			t.Errorf("labels %v: got %q, %v; want %q", labels, got, err, want)
		}
	}
}

func TestPartialSwarmUpdateKeepsImagePruning(t *testing.T) {
	t.Parallel()
	labels := map[string]string{state.LocalDataLabel: "hold", state.ImagePruneLabel: "true"}
	spec, err := ParseSwarmUpdate(&api.ClusterSpec{Annotations: &api.Annotations{Labels: labels}}, swarm.Spec{})
	if err != nil || !state.PrunesImages(spec) || state.LocalDataPolicyOf(spec.Annotations) != state.LocalDataHold {
		t.Errorf("got %v, %v; want both settings", spec.GetAnnotations(), err)
	}
}
