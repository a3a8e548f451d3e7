package deployclient

import (
	"slices"
	"testing"

	"skep/api"
	"skep/internal/images/shipped/shippedclient"
	"skep/internal/project/compose"
)

func TestPreparedImageIsNotUsedIfItMayBeStale(t *testing.T) {
	t.Parallel()
	local := &compose.Build{Context: "/app", Sources: []string{"/app"}}
	users := []compose.Service{{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "app_web"}}}}
	for name, c := range map[string]struct {
		build                    *compose.Build
		current                  map[string]*api.ServiceSpec
		hasBuilt, prepares, want bool
	}{
		"a first deploy":          {build: local, want: true},
		"a later deploy":          {build: local, current: map[string]*api.ServiceSpec{"app_web": users[0].Spec}},
		"a remote context":        {build: &compose.Build{Context: "https://example.com/app.git"}},
		"after another build":     {build: local, hasBuilt: true},
		"a second one to prepare": {build: local, hasBuilt: true, prepares: true, want: true},
	} {
		r := &buildRun{purpose: ToDeploy, deployed: c.current, hasBuilt: c.hasBuilt}
		if c.prepares {
			r.purpose = ToPrepare
		}
		if got := r.mayUse(shippedclient.Preparation{Build: c.build}, users); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestUpBuildsIfItsFlagsAskForIt(t *testing.T) {
	t.Parallel()
	p := shippedclient.Preparation{Build: &compose.Build{Context: "/app", Sources: []string{"/app"}}}
	for _, options := range []ImageOptions{{Build: true}, {NeedsRegistry: true}} {
		if r := (&buildRun{purpose: ToDeploy, ImageOptions: options}); r.mayUse(p, nil) {
			t.Errorf("%+v reuses the image", options)
		}
	}
}

func TestFolderThatOnlySomeBuiltServicesMountIsNoData(t *testing.T) {
	t.Parallel()
	mounting := func(paths ...string) compose.Service {
		c := &api.ContainerSpec{}
		for _, path := range paths {
			c.Mounts = append(c.Mounts, &api.Mount{Type: api.Mount_BIND, Source: path})
		}
		return compose.Service{Spec: &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}}
	}
	services := []compose.Service{mounting("/app/src", "/app/media"), mounting("/app/media"), mounting("/app/db")}
	builds := []build{{Build: &compose.Build{Context: "/app"}, users: services[:2]}}
	if got := dataPaths(services, builds, "/app"); !slices.Equal(got, []string{"/app/db", "/app/media"}) {
		t.Errorf("got %q", got)
	}
}
