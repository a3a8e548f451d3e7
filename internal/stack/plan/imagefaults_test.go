package plan_test

import (
	"testing"

	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/internal/state/pair"
)

func TestPlanNamesTheFaultOfANodeThatCannotPullOnlyIfTheServiceMissesIt(t *testing.T) {
	t.Parallel()
	const warning = "cannot pull shipped images: the cause, and its cure"
	fault := func(r *pair.Record) { r.Images = pair.Images{Problem: "the cause, and its cure"} }
	web := func(image string) *skep.StackPart {
		return stacktest.ServicePart(stacktest.ContainerService("web", image, 1))
	}
	built := web(state.ImageHost + "/app/web" + state.UnbuiltTag)

	f := stacktest.New(t, 2)
	f.EditRecord("n0", fault)
	stacktest.ExpectWarning(t, f.MustPlan(built), warning)
	stacktest.ExpectWarning(t, f.MustPlan(web("nginx")), "")

	f.EditRecord("n1", func(r *pair.Record) { r.Images = pair.Images{Served: true} })
	stacktest.ExpectWarning(t, f.MustPlan(built), "")
}
