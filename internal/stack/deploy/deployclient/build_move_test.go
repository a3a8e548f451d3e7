package deployclient

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
)

// composeContainers is a manager that remembers the containers of a project.
type composeContainers struct {
	grpc.ClientConnInterface
	builds []*skep.ComposeBuild
}

func (c composeContainers) Invoke(_ context.Context, _ string, _, response any, _ ...grpc.CallOption) error {
	response.(*skep.ListComposeImagesResponse).Builds = c.builds
	return nil
}

func TestBuildsOfAMove(t *testing.T) {
	// This Docker has each image whose ID does not say otherwise.
	bin := t.TempDir()
	script := `#!/bin/sh
case $4 in
missing) exit 1 ;;
volume) config='{"Volumes": {"/data": {}}}' ;;
*) config='{}' ;;
esac
echo "[{\"Id\": \"$4\", \"Os\": \"linux\", \"Architecture\": \"amd64\", \"Config\": $config}]"`
	if err := os.WriteFile(filepath.Join(bin, "docker"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin)
	const (
		db     = "db: {build: ., volumes: ['data:/data']}"
		shared = "db: {build: ., image: app, pull_policy: build, volumes: ['data:/data']}, web: {image: app}"
	)
	later := time.Now().Add(time.Hour)
	ran := func(service, name, id string) *skep.ComposeBuild {
		return &skep.ComposeBuild{
			Project: "shop", Service: service, ImageName: name, ImageId: id, HasData: service == "db", CreatedAt: timestamppb.New(later),
		}
	}
	with := func(c *skep.ComposeBuild, change func(*skep.ComposeBuild)) *skep.ComposeBuild { change(c); return c }
	type containers = []*skep.ComposeBuild
	for name, c := range map[string]struct {
		services, deployed string
		containers         containers
		want               string
	}{
		"with data":                {services: db, containers: containers{ran("db", "shop-db", "a")}, want: "db=a"},
		"named by Compose 1":       {services: db, containers: containers{ran("db", "shop_db", "a")}, want: "db=a"},
		"new":                      {services: db, want: "db=build"},
		"deployed":                 {services: db, deployed: "db", containers: containers{ran("db", "shop-db", "a")}, want: "db=build"},
		"Compose pulled its image": {services: db, containers: containers{ran("db", "postgres:17", "a")}, want: "db=build"},
		"its image is gone":        {services: db, containers: containers{ran("db", "shop-db", "missing")}, want: "refused"},
		"without data":             {services: "web: {build: .}", containers: containers{ran("web", "shop-web", "a")}, want: "web=build"},
		"with a VOLUME":            {services: "web: {build: .}", containers: containers{ran("web", "shop-web", "volume")}, want: "web=volume"},
		"its sources are newer": {services: db, want: "db=build", containers: containers{
			with(ran("db", "shop-db", "a"), func(c *skep.ComposeBuild) { c.CreatedAt = timestamppb.New(later.Add(-2 * time.Hour)) }),
		}},
		"a removed stack has gone on": {services: db, want: "db=build", containers: containers{
			with(ran("db", "shop-db", "a"), func(c *skep.ComposeBuild) { c.TaskImage = "postgres:18" }),
		}},
		"it returns from outside": {services: db, want: "db=b", containers: containers{
			ran("db", "shop-db", "a"),
			with(ran("db", "shop-outside-db", "b"), func(c *skep.ComposeBuild) {
				c.Project, c.CreatedAt = "shop-outside", timestamppb.New(later.Add(time.Hour))
			}),
		}},
		"one build under two names": {
			services: db + ", web: {build: .}", containers: containers{ran("db", "shop-db", "a"), ran("web", "shop-web", "b")}, want: "db=a web=b",
		},
		"another target": {
			services:   db + ", web: {build: {context: ., target: web}}",
			containers: containers{ran("db", "shop-db", "a"), ran("web", "shop-web", "b")}, want: "db=a web=build",
		},
		"a new user of the image": {services: shared, containers: containers{ran("db", "app", "a")}, want: "db=a web=a"},
		"users of two images":     {services: shared, containers: containers{ran("db", "app", "a"), ran("web", "app", "b")}, want: "db=a web=b"},
		"a user is deployed": {
			services: shared, deployed: "web", containers: containers{ran("db", "app", "a"), ran("web", "app", "a")}, want: "db=a",
		},
		"the user with data is left out": {
			services:   "web: {build: ., image: app, pull_policy: build}",
			containers: containers{ran("db", "app", "a"), ran("web", "app", "a")}, want: "web=a",
		},
	} {
		dir := t.TempDir()
		for file, content := range map[string]string{"Dockerfile": "", "compose.yaml": "volumes: {data: {}}\nservices: {" + c.services + "}"} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		stack, err := compose.Load(t.Context(), compose.Options{Name: "shop", Compose: true, Files: []string{filepath.Join(dir, "compose.yaml")}})
		if err != nil {
			t.Fatal(err)
		}
		current := map[string]*api.ServiceSpec{}
		for _, s := range stack.Services {
			if s.Spec.Annotations.Name == "shop_"+c.deployed {
				current[s.Spec.Annotations.Name] = s.Spec
			}
		}
		steps, _ := newTestClient(composeContainers{builds: c.containers})
		step := imageStep{Client: steps, stack: &Selection{Stack: stack}, deployed: current}
		move, err := step.keepComposeImages(t.Context(), groupBuilds(stack.Services, func(b *compose.Build) bool { return b.Always }))
		var got []string
		if err != nil {
			got = []string{"refused"}
		}
		for _, b := range move.builds {
			image := "build"
			if b.kept != nil {
				image = b.kept.ID
			}
			for _, s := range b.users {
				got = append(got, serviceKey("shop", s.Spec.Annotations.Name)+"="+image)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}
