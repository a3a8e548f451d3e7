package plan_test

import (
	"testing"

	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestShippingTheImagesMakesNoOtherProject(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	part := func(name, image string) *skep.StackPart {
		return stacktest.ServicePart(stacktest.ContainerService(name, image, 0))
	}
	f.MustApply(part("web", "shop:1"), part("worker", "shop:1"))
	shipped := state.ImageHost + "/app/web" + state.UnbuiltTag
	plan := f.MustPlan(part("web", shipped), part("worker", shipped))
	stacktest.ExpectWarning(t, plan, "")
	f.MustApply(part("web", "shop:1"), part("worker", "queue:1"))
	stacktest.ExpectWarning(t, f.MustPlan(part("web", shipped), part("worker", "wiki:1")), "another project")
}
