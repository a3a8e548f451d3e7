package stack

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/control/allocator"
	"skep/store"
)

func TestPlanAnnouncesAClosedPort(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 2)
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		n, err := allocator.NewNetwork(tx.Snapshot, "in", &api.NetworkSpec{Annotations: &api.Annotations{Name: "ingress"}, Ingress: true})
		if err != nil {
			return err
		}
		return tx.Create(n)
	}); err != nil {
		t.Fatal(err)
	}
	service := func(name string, target uint32, update *api.UpdateConfig) *skep.StackPart {
		spec := containerService(name, "web:1", 2)
		spec.Update = update
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{PublishedPort: 8080, TargetPort: target}}}
		return servicePart(spec)
	}
	f.mustApply(service("web", 80, nil))
	expectWarning(t, f.mustPlan(service("web", 81, nil)), "")
	expectWarning(t, f.mustPlan(service("web", 81, &api.UpdateConfig{Order: api.UpdateConfig_START_FIRST})), "")
	expectWarning(t, f.mustPlan(service("web", 81, &api.UpdateConfig{Parallelism: 2})),
		"port 8080/tcp gets a new target and is closed until the first new task runs")

	renamed := f.request([]*skep.StackPart{service("www", 81, nil)})
	renamed.options.Prune, renamed.options.Handover = true, true
	plan, err := f.plan(t.Context(), renamed)
	if err != nil {
		t.Fatal(err)
	}
	expectWarning(t, plan, "port 8080/tcp moves here from web")
}
