package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func expectEffects(t *testing.T, plan *skep.StackPlan, replaced int) {
	t.Helper()
	c := plan.Changes[len(plan.Changes)-1]
	if len(c.Replaced) != replaced || len(c.Stopped) != 0 || c.Started != 0 {
		t.Errorf("got %v, want %d replaced tasks and nothing else", c, replaced)
	}
}

func TestPlanKeepsTheTaskWhoseReplacementFitsNowhere(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	f.MustApply(stacktest.ServicePart(stacktest.ContainerService("web", "web:1", 1)))
	next := stacktest.ContainerService("web", "web:2", 1)
	next.Task.Placement = &api.Placement{Constraints: []string{"node.labels.zone==typo"}}
	plan := f.MustPlan(stacktest.ServicePart(next))
	stacktest.ExpectWarning(t, plan, "the update would pause, because a new task would not start in time")
	expectEffects(t, plan, 0)
}

func TestPlanNamesTheDataThatAConstraintExcludes(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	db := stacktest.ContainerService("db", "db:1", 1)
	db.Annotations.Labels[state.LocalDataLabel] = string(state.LocalDataHold)
	db.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
	f.MustApply(stacktest.ServicePart(db))
	db.Task.Placement = &api.Placement{Constraints: []string{"node.id==n1"}}
	plan := f.MustPlan(stacktest.ServicePart(db))
	stacktest.ExpectWarning(t, plan, "the update would pause, because volume data is on node n0, which the constraints exclude")
	stacktest.ExpectWarning(t, plan, "swarmctl volume move data --from n0 --to NODE")
	expectEffects(t, plan, 0)
}

func TestPlanSaysWhenThePullCountsAsDowntime(t *testing.T) {
	t.Parallel()
	on := func(name, node string) *api.ServiceSpec {
		spec := stacktest.ContainerService(name, "web:"+node, 1)
		spec.Task.Placement = &api.Placement{Constraints: []string{"node.id==" + node}}
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 80, TargetPort: 80, PublishMode: api.PortConfig_HOST}}}
		return spec
	}
	f := stacktest.New(t, 2)
	f.MustApply(stacktest.ServicePart(on("api", "n0")), stacktest.ServicePart(on("web", "n1")))

	inPlace := on("web", "n1")
	inPlace.Task.GetContainer().Image = "web:2"
	plan := f.MustPlan(stacktest.ServicePart(on("api", "n0")), stacktest.ServicePart(inPlace))
	stacktest.ExpectWarning(t, plan, "")

	plan = f.MustPlan(stacktest.ServicePart(on("api", "n1")), stacktest.ServicePart(on("web", "n0")))
	stacktest.ExpectWarning(t, plan, "the old task stops before the new image is pulled")
	expectEffects(t, plan, 1)
}

func TestPlanPredictsNoFailureForAWaitThatARestoreEnds(t *testing.T) {
	t.Parallel()
	for _, action := range []api.UpdateConfig_FailureAction{api.UpdateConfig_PAUSE, api.UpdateConfig_ROLLBACK} {
		f := stacktest.New(t, 1)
		db := func(image string) *skep.StackPart {
			spec := stacktest.ContainerService("db", image, 1)
			spec.Update = &api.UpdateConfig{FailureAction: action}
			spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}}
			return stacktest.ServicePart(spec)
		}
		f.MustApply(db("db:1"))
		node := &skep.MoveEndpoint{Hostname: "n0"}
		restore := &skep.VolumeRestore{
			Id: "r", Phase: skep.VolumeRestore_STOPPING, Services: []string{"db"}, Data: []*skep.NodeData{{Name: "data"}}, From: node, To: node,
		}
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error { return collection.VolumeRestores().Put(tx, restore) }); err != nil {
			t.Fatal(err)
		}
		plan := f.MustPlan(db("db:2")).String()
		if strings.Contains(plan, "the update would") || !strings.Contains(plan, "is being restored on node n0") {
			t.Errorf("with the failure action %v: got %s", action, plan)
		}
	}
}
