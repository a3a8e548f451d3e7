package apply_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestRollbackToABridgeThatIsNowAnOverlayIsRefused(t *testing.T) {
	t.Parallel()
	h := state.HostSettings{Networks: []state.LocalNetwork{{Name: "proxy", Definition: &state.NetworkDefinition{Driver: "bridge"}}}}
	f := newHostFixture(t, h)
	overlay := &api.NetworkSpec{Annotations: stacktest.Named("proxy")}
	if _, err := f.Control(f.Store).CreateNetwork(t.Context(), &api.CreateNetworkRequest{Spec: overlay}); err != nil {
		t.Fatal(err)
	}
	r := f.Request([]*skep.StackPart{withHostSettings("front", h)})
	r.Options.Rollback = true
	plan, err := f.Plan(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectRefusal(t, plan, "that is now a network of the swarm")
}
