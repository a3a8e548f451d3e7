package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// volumeUser returns a held service of a project. A volume may end in ":ro".
func volumeUser(name string, replicas uint64, volumes ...string) *api.ServiceSpec {
	spec := stacktest.ContainerService(name, "store:1", replicas)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	spec.Annotations.Labels[state.LocalDataLabel] = "hold"
	c := spec.Task.GetContainer()
	for _, v := range volumes {
		source, readonly := strings.CutSuffix(v, ":ro")
		c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_VOLUME, Source: source, Target: "/" + source, Readonly: readonly})
	}
	return spec
}

func onlyOn(node string) *api.Placement {
	return &api.Placement{Constraints: []string{"node.id==" + node}}
}

func TestPlanPlacesAGroupForItsLastService(t *testing.T) {
	t.Parallel()
	for name, needSecondNode := range map[string]func(stacktest.Fixture, *skep.StackService){
		"constraint": func(_ stacktest.Fixture, front *skep.StackService) { front.Spec.Task.Placement = onlyOn("n1") },
		"volume from Compose": func(f stacktest.Fixture, _ *skep.StackService) {
			f.Report("n1", &skep.ReportedVolume{Name: "certs"})
		},
		"missing path": func(_ stacktest.Fixture, front *skep.StackService) {
			front.MountFacts = &skep.MountFacts{Paths: []*skep.NodePath{{NodeId: "n0", Path: "/srv", Kind: skep.NodePath_MISSING}}}
		},
	} {
		f := stacktest.New(t, 2)
		front := stacktest.ServicePart(volumeUser("front", 2, "static:ro", "certs:ro"))
		front.GetService().Stage = 1
		needSecondNode(f, front.GetService())
		p, err := f.PredictValid(t.Context(), f.Request([]*skep.StackPart{
			stacktest.ServicePart(volumeUser("app", 1, "static")), stacktest.ServicePart(volumeUser("certbot", 1, "certs")), front,
		}))
		if err != nil {
			t.Fatal(err)
		}
		if got := claims.Summary(claims.List(p.After)); strings.Count(got, " on n1") != 6 {
			t.Errorf("%s: want six claims on n1, got %s", name, got)
		}
	}
}

func TestPlanAdvisesAMoveForANewLink(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 2)
	certbot := stacktest.ServicePart(volumeUser("certbot", 1, "certs"))
	f.Report("n0", &skep.ReportedVolume{Name: "static"})
	f.Report("n1", &skep.ReportedVolume{Name: "certs"})
	f.MustApply(stacktest.ServicePart(volumeUser("app", 1, "static")), certbot)
	plan := f.MustPlan(stacktest.ServicePart(volumeUser("app", 1, "static", "certs")), certbot)
	stacktest.ExpectWarning(t, plan, "run 'swarmctl volume move certs --from n1 --to n0'")
}

func TestOnlyAWrittenVolumeLinksReplicas(t *testing.T) {
	t.Parallel()
	for volume, want := range map[string]string{"data": "web.2 shares volume data with web.1 on n0", "data:ro": "web.2 starts on n1"} {
		f := stacktest.New(t, 2)
		f.MustApply(stacktest.ServicePart(volumeUser("web", 1, volume)))
		stacktest.ExpectWarning(t, f.MustPlan(stacktest.ServicePart(volumeUser("web", 2, volume))), want)
	}
}

func builtImage(stack string) string {
	return state.ImageHost + "/" + stack + "/db@sha256:" + strings.Repeat("a", 64)
}

func shipBuiltImage(t *testing.T, f stacktest.Fixture, stack string) {
	t.Helper()
	r, err := state.ShippedImageResource(&skep.ShippedImage{Reference: builtImage(stack)})
	if err == nil {
		err = f.Store.Update(t.Context(), func(tx *store.Tx) error { return collection.Put(tx, r) })
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestSecondWriterIsALoss(t *testing.T) {
	t.Parallel()
	container := func(spec *api.ServiceSpec) *api.ContainerSpec { return spec.Task.GetContainer() }
	sharedFolder := func(source string) func(first, second *api.ServiceSpec) {
		return func(first, second *api.ServiceSpec) {
			for _, spec := range []*api.ServiceSpec{first, second} {
				spec.Annotations.Labels[state.BackupPathsLabel] = "/srv/data"
				container(spec).Mounts[0] = &api.Mount{Type: api.Mount_BIND, Source: source, Target: "/data"}
			}
		}
	}
	for name, c := range map[string]struct {
		edit   func(first, second *api.ServiceSpec)
		losses int
	}{
		"another tag":      {func(_, s *api.ServiceSpec) { container(s).Image = "docker.io/library/store:2" }, 1},
		"first is stopped": {func(f, _ *api.ServiceSpec) { f.GetReplicated().Replicas = 0 }, 1},
		"another image":    {func(_, s *api.ServiceSpec) { container(s).Image = "backup" }, 0},
		"another path":     {func(_, s *api.ServiceSpec) { container(s).Mounts[0].Target = "/source" }, 0},
		"second reads":     {func(_, s *api.ServiceSpec) { container(s).Mounts[0].Readonly = true }, 0},
		"first reads":      {func(f, _ *api.ServiceSpec) { container(f).Mounts[0].Readonly = true }, 0},
		"kept apart":       {func(f, s *api.ServiceSpec) { f.Task.Placement, s.Task.Placement = onlyOn("n0"), onlyOn("n1") }, 0},
		"stack file":       {func(_, s *api.ServiceSpec) { delete(s.Annotations.Labels, state.ComposeLabel) }, 0},
		"data folder":      {sharedFolder("/srv/data"), 1},
		"other folder":     {sharedFolder("/srv/certs"), 0},
		"built images": {func(f, s *api.ServiceSpec) {
			container(f).Image = builtImage("shop")
			container(s).Image = builtImage("app")
		}, 1},
	} {
		f := stacktest.New(t, 2)
		shipBuiltImage(t, f, "shop")
		shipBuiltImage(t, f, "app")
		first, second := volumeUser("shop_db", 1, "data"), volumeUser("app_db", 1, "data")
		first.Annotations.Labels[model.StackLabel] = "shop"
		c.edit(first, second)
		if _, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: first}); err != nil {
			t.Fatal(name, err)
		}
		if got := f.MustPlan(stacktest.ServicePart(second)).Losses; len(got) != c.losses {
			t.Errorf("%s: got the losses %v, want %d", name, got, c.losses)
		}
		f.MustApply(stacktest.ServicePart(second))
		if got := f.MustPlan(stacktest.ServicePart(second)).Losses; len(got) > 0 {
			t.Errorf("%s: the next deploy has the losses %v", name, got)
		}
	}
}
