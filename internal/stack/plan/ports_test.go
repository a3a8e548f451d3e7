package plan_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/manager/allocator"
	"skep/store"
)

func withIngress(t *testing.T) stacktest.Fixture {
	t.Helper()
	f := stacktest.New(t, 2)
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, err := allocator.NewNetwork(tx.Snapshot, "in", &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true})
		if err != nil {
			return err
		}
		return tx.Create(n)
	}); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestPlanAnnouncesAClosedPort(t *testing.T) {
	t.Parallel()
	f := withIngress(t)
	service := func(name string, target uint32, update *api.UpdateConfig) *skep.StackPart {
		spec := stacktest.ContainerService(name, "web:1", 2)
		spec.Update = update
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: target}}}
		return stacktest.ServicePart(spec)
	}
	f.MustApply(service("web", 80, nil))
	stacktest.ExpectWarning(t, f.MustPlan(service("web", 81, nil)), "")
	stacktest.ExpectWarning(t, f.MustPlan(service("web", 81, &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST})), "")
	stacktest.ExpectWarning(t, f.MustPlan(service("web", 81, &api.UpdateConfig{Parallelism: 2})),
		"port 8080/tcp gets a new target and is closed until the first new task runs")

	renamed := f.Request([]*skep.StackPart{service("www", 81, nil)})
	renamed.Options.Prune, renamed.Options.Handover = true, true
	plan, err := f.Plan(t.Context(), renamed)
	if err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, plan, "port 8080/tcp moves here from web")
}

func TestPlanAnnouncesAMovedHostPort(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	proxy := func(image string, order api.UpdateConfig_UpdateOrder) *skep.StackPart {
		spec := stacktest.ContainerService("proxy", image, 1)
		spec.Update = &api.UpdateConfig{Order: order}
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 80, TargetPort: 80, PublishMode: api.PortConfig_HOST}}}
		return stacktest.ServicePart(spec)
	}
	f.MustApply(proxy("nginx:1", api.UpdateConfig_STOP_FIRST))
	stacktest.ExpectWarning(t, f.MustPlan(proxy("nginx:2", api.UpdateConfig_STOP_FIRST)), "")
	stacktest.ExpectWarning(t, f.MustPlan(proxy("nginx:2", api.UpdateConfig_START_FIRST)), "takes host port 80 from n0 to n1")
}
