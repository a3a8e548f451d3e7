package apply_test

import (
	"slices"
	"testing"

	"skep/api/skep"
	"skep/internal/state"
)

func TestTargetsAreExposedWithoutARestartOfTheirOwn(t *testing.T) {
	t.Parallel()
	h := state.HostSettings{Networks: []state.LocalNetwork{{Name: "proxy"}}, Expose: []string{"81"}}
	web := func(name, image string, targets ...string) *skep.StackPart {
		part := withHostSettings(name, h)
		part.GetService().Spec.Task.GetContainer().Image = image
		part.GetService().UnpublishedTargets = targets
		return part
	}
	f := newHostFixture(t, h)
	expect := func(part *skep.StackPart, action skep.StackChange_Action, exposed ...string) {
		t.Helper()
		response, err := f.NewDeployment(f.Request([]*skep.StackPart{part}), f.Store).Apply(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		got := state.HostSettingsOf(response.Services[0].Spec.Task).Expose
		if response.Changes[0].Action != action || !slices.Equal(got, exposed) {
			t.Errorf("got %v with %q, want %v with %q", response.Changes[0].Action, got, action, exposed)
		}
	}
	expect(web("new", "web:1", "3000"), skep.StackChange_CREATE, "81", "3000")

	expect(web("earlier", "web:1"), skep.StackChange_CREATE, "81")
	expect(web("earlier", "web:1", "3000"), skep.StackChange_NONE, "81")
	expect(web("earlier", "web:2", "3000"), skep.StackChange_UPDATE, "81", "3000")
	expect(web("earlier", "web:2", "3000"), skep.StackChange_NONE, "81", "3000")
	expect(web("earlier", "web:2", "4000"), skep.StackChange_UPDATE, "81", "4000")
}
