package plan_test

import (
	"slices"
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

func TestHiddenVisitorsAreNotedOnce(t *testing.T) {
	t.Parallel()
	f := withIngress(t)
	expect := func(want string, parts ...*skep.StackPart) {
		t.Helper()
		plan := f.MustPlan(parts...)
		stacktest.ExpectWarning(t, plan, "")
		notes := slices.DeleteFunc(plan.Notes, func(note string) bool { return strings.HasPrefix(note, "app will run on") })
		if got := strings.Join(notes, "\n"); !strings.HasPrefix(got, want) || (got == "") != (want == "") || len(notes) > 1 {
			t.Errorf("got the notes %q, want %q", got, want)
		}
	}
	web, admin := publishing("app_web", 9000), publishing("app_admin", 8080)
	expect("ports 8080 and 9000: your programs will see a private address instead of the visitor's; "+
		"to keep it, write an entry of ports like {target: 3000, published: 8080, mode: host}", web, admin)
	f.MustApply(web, admin)
	expect("", web, admin)
	expect("port 9001: ", publishing("app_web", 9000, 9001), admin)
	expect("ports 1, 2, 3, 4, 5 and 2 more: ", publishing("app_web", 1, 2, 3, 4, 5, 6, 7), admin)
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
