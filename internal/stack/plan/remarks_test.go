package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
)

// publishing returns a project's service with TCP ports on the routing mesh.
func publishing(name string, ports ...uint32) *skep.StackPart {
	spec := ofProject(stacktest.ContainerService(name, "web", 1))
	spec.Endpoint = &api.EndpointSpec{}
	for _, port := range ports {
		spec.Endpoint.Ports = append(spec.Endpoint.Ports, &api.PortConfig{PublishedPort: port, TargetPort: 3000})
	}
	return stacktest.ServicePart(spec)
}

func TestHeldFolderIsNotedOnlyWithSeveralMachines(t *testing.T) {
	t.Parallel()
	spec := ofProject(stacktest.ContainerService("app_db", "db", 1))
	spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_BIND, Source: "/srv/db", Target: "/data"}}
	stacktest.ExpectWarning(t, stacktest.New(t, 1).MustPlan(stacktest.ServicePart(spec)), "")
	stacktest.ExpectWarning(t, stacktest.New(t, 2).MustPlan(stacktest.ServicePart(spec)), "it writes to /srv/db, so it stays on one node")

	c := spec.Task.GetContainer()
	for _, folder := range []string{"/srv/e", "/srv/f", "/srv/g"} {
		c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_BIND, Source: folder, Target: folder})
	}
	stacktest.ExpectWarning(t, stacktest.New(t, 2).MustPlan(stacktest.ServicePart(spec)), "/srv/db, /srv/e, /srv/f and 1 more, so it stays")
}

func TestRollbackHasNoWarningOfAMovedTag(t *testing.T) {
	t.Parallel()
	database := func(digit string) *skep.StackPart {
		spec := ofProject(stacktest.ContainerService("app_db", "db:latest@sha256:"+strings.Repeat(digit, 64), 1))
		spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_data", Target: "/data"}}
		return stacktest.ServicePart(spec)
	}
	f := stacktest.New(t, 1)
	f.Report("n0")
	f.MustApply(database("2"))
	stacktest.ExpectWarning(t, f.MustPlan(database("1")), "the tag db:latest now names another image")

	rollback := f.Request([]*skep.StackPart{database("1")})
	rollback.Options.Rollback = true
	plan, err := f.Plan(t.Context(), rollback)
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(plan.Changes[0].Warnings, "\n"); strings.Contains(got, "now names another image") {
		t.Errorf("got the warnings %q", got)
	}
}
