package apply_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

const startFirst, stopFirst = api.UpdateConfig_START_FIRST, api.UpdateConfig_STOP_FIRST

// routedSite returns a stateless service of a project behind Traefik.
func routedSite(image string, edits ...func(*skep.StackService)) *skep.StackPart {
	spec := stacktest.ContainerService("app_web", image, 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Annotations.Labels["traefik.enable"] = "true"
	part := stacktest.ServicePart(spec)
	part.GetService().MountFacts = &skep.MountFacts{Image: &skep.ImageVolumes{}}
	for _, edit := range edits {
		edit(part.GetService())
	}
	return part
}

func withImageVolume(s *skep.StackService) { s.MountFacts.Image.Paths = []string{"/data"} }
func uninspected(s *skep.StackService)     { s.MountFacts.Image = nil }
func withoutRoute(s *skep.StackService)    { s.Spec.Annotations.Labels["traefik.enable"] = "false" }

// expectOrder deploys a service. note is a part of the note about its order, or "" if there must be none.
func expectOrder(t *testing.T, f stacktest.Fixture, part *skep.StackPart, want api.UpdateConfig_UpdateOrder, note string) *api.ServiceSpec {
	t.Helper()
	applied := f.MustApply(part)
	spec, notes := applied.Services[0].Spec, strings.Join(applied.Changes[0].Warnings, "\n")
	if update, rollback := spec.Update.GetOrder(), spec.Rollback.GetOrder(); update != want || rollback != want {
		t.Errorf("the update is %v and the rollback %v, want %v", update, rollback, want)
	}
	if !strings.Contains(notes, note) || note == "" && strings.Contains(notes, "first") {
		t.Errorf("got the notes %q, want %q", notes, note)
	}
	if again := f.MustApply(part).Changes[0]; again.Action != skep.StackChange_NONE {
		t.Errorf("the same files change %v", again.Fields)
	}
	return spec
}

func TestOrderOfNewService(t *testing.T) {
	t.Parallel()
	mount := func(m *api.Mount) func(*skep.StackService) {
		return func(s *skep.StackService) { s.Spec.Task.GetContainer().Mounts = []*api.Mount{m} }
	}
	updateConfig := func(orderUnset bool) func(*skep.StackService) {
		return func(s *skep.StackService) {
			s.Spec.Update, s.UpdateOrderUnset = &api.UpdateConfig{Parallelism: 2}, orderUnset
		}
	}
	for name, edits := range map[string][]func(*skep.StackService){
		"stateless":        nil,
		"no order given":   {updateConfig(true)},
		"read-only volume": {mount(&api.Mount{Type: api.Mount_VOLUME, Source: "static", Target: "/data", Readonly: true})},
		"system file":      {mount(&api.Mount{Source: "/etc/localtime", Target: "/etc/localtime"})},
		"filled by its build": {withImageVolume, func(s *skep.StackService) {
			s.MountFacts.Image.Fingerprints = map[string]string{"/data": "0123456789ab"}
		}},
		"tmpfs": {withImageVolume, mount(&api.Mount{Type: api.Mount_TMPFS, Target: "/data"})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectOrder(t, stacktest.New(t, 1), routedSite("web:1", edits...), startFirst, "order: stop-first")
		})
	}
	hostPort := &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80, PublishedPort: 80, PublishMode: api.PortConfig_HOST}}}
	for name, edits := range map[string][]func(*skep.StackService){
		"order given":       {updateConfig(false)},
		"no route":          {withoutRoute},
		"stack file":        {func(s *skep.StackService) { delete(s.Spec.Annotations.Labels, state.ComposeLabel) }},
		"host port":         {func(s *skep.StackService) { s.Spec.Endpoint = hostPort }},
		"volume":            {mount(&api.Mount{Type: api.Mount_VOLUME, Source: "data", Target: "/data"})},
		"folder":            {mount(&api.Mount{Source: "/srv/data", Target: "/data"})},
		"image volume":      {withImageVolume},
		"image with files":  {withImageVolume, func(s *skep.StackService) { s.MountFacts.Image.WithFiles = []string{"/data"} }},
		"uninspected image": {uninspected},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expectOrder(t, stacktest.New(t, 1), routedSite("web:1", edits...), stopFirst, "")
		})
	}
}

func TestEveryDeployDecidesTheOrder(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	expectOrder(t, f, routedSite("web:1"), startFirst, "order: stop-first")
	expectOrder(t, f, routedSite("web:1", uninspected), startFirst, "")
	expectOrder(t, f, routedSite("web:2"), startFirst, "")
	expectOrder(t, f, routedSite("web:3", uninspected), stopFirst, "could not be inspected")
	expectOrder(t, f, routedSite("web:3"), stopFirst, "")
	stateless := expectOrder(t, f, routedSite("web:4"), startFirst, "order: stop-first")
	stateful := expectOrder(t, f, routedSite("web:5", withImageVolume), stopFirst, "it writes to /data")

	if back := imagevolume.Carry(stateful, stateless); back.Update.Order != stopFirst || back.Rollback.Order != stopFirst {
		t.Errorf("a rollback that keeps the volume lets two tasks share it: %v", back)
	}
}

func TestDeployedServiceKeepsItsOrderWithOneNote(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	expectOrder(t, f, routedSite("web:1", withoutRoute), stopFirst, "")
	expectOrder(t, f, routedSite("web:1"), stopFirst, "")
	expectOrder(t, f, routedSite("web:2"), stopFirst, "order: start-first")
	expectOrder(t, f, routedSite("web:3"), stopFirst, "")
}

func TestStartFirstOnDataWarnsOnlyWhenItIsSet(t *testing.T) {
	t.Parallel()
	chosen := func(s *skep.StackService) {
		s.Spec.Update = &api.UpdateConfig{Order: startFirst}
		s.Spec.Rollback = &api.UpdateConfig{Order: startFirst}
	}
	f := stacktest.New(t, 1)
	expectOrder(t, f, routedSite("web:1", withImageVolume), stopFirst, "")
	expectOrder(t, f, routedSite("web:1", withImageVolume, chosen), stopFirst, "name the volume")
	named := func(s *skep.StackService) {
		s.Spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "app_web.{{.Task.Slot}}.data", Target: "/data"}}
	}
	expectOrder(t, f, routedSite("web:1", withImageVolume, chosen, named), startFirst, "two versions write to /data")
	expectOrder(t, f, routedSite("web:2", withImageVolume, chosen, named), startFirst, "")
}

func TestApplicationBehindASiteGetsOneNote(t *testing.T) {
	t.Parallel()
	nginx := func(edit func(*skep.StackService)) *skep.StackPart {
		return routedSite("nginx", edit, func(s *skep.StackService) {
			s.Stage, s.Spec.Annotations.Labels["traefik.http.routers.r.rule"] = 1, "Host(`shop.test`)"
		})
	}
	dependent := nginx(func(s *skep.StackService) { s.DependsOn = []*skep.StackDependency{{Service: "app_php"}} })
	caller := nginx(func(s *skep.StackService) { s.Spec.Task.GetContainer().Env = []string{"UPSTREAM=php:9000"} })
	unchanged := func(*skep.StackService) {}
	for name, c := range map[string]struct {
		front *skep.StackPart
		image string
		edit  func(*skep.StackService)
		notes int
	}{
		"depends_on":     {dependent, "php:fpm", unchanged, 1},
		"a host name":    {caller, "php:fpm", unchanged, 1},
		"unrelated":      {nginx(unchanged), "php:fpm", unchanged, 0},
		"a ready server": {dependent, "redis:v", unchanged, 0},
		"order given":    {dependent, "php:fpm", func(s *skep.StackService) { s.Spec.Update = &api.UpdateConfig{} }, 0},
		"two replicas":   {dependent, "php:fpm", func(s *skep.StackService) { s.Spec.GetReplicated().Replicas = 2 }, 0},
		"a database": {dependent, "php:fpm", func(s *skep.StackService) {
			s.Spec.Task.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/var/lib/mysql"}}
		}, 0},
	} {
		f := stacktest.New(t, 1)
		for i, version := range []string{"1", "1", "2", "2", "3"} {
			php := routedSite(c.image+version, withoutRoute, c.edit, func(s *skep.StackService) { s.Spec.Annotations.Name = "app_php" })
			change := f.MustApply(php, c.front).Changes[0]
			got, want := strings.Count(strings.Join(change.Warnings, ""), "that app_web passes to it fail"), 0
			if i == 2 {
				want = c.notes
			}
			repeated := i%2 == 1
			if got != want || repeated && change.Action != skep.StackChange_NONE {
				t.Errorf("%s, deploy %d: got %v", name, i+1, change)
			}
		}
	}
}
