package cli

import (
	"errors"
	"testing"

	"skep/api"
	"skep/internal/stack/compose"
)

func TestSetImage(t *testing.T) {
	t.Parallel()
	spec := func(label, image string, platforms int) *api.ServiceSpec {
		return &api.ServiceSpec{
			Annotations: &api.Annotations{Labels: map[string]string{compose.ImageLabel: label}},
			Task: &api.TaskSpec{
				Runtime:   &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}},
				Placement: &api.Placement{Platforms: make([]*api.Platform, platforms)},
			},
		}
	}
	found := func(image string) *imageLookup {
		return &imageLookup{pinned: image, platforms: make([]*api.Platform, 1)}
	}
	unreachable := &imageLookup{err: errors.New("connection refused")}
	for _, test := range []struct {
		name      string
		old       *api.ServiceSpec
		lookup    *imageLookup
		image     string
		platforms int
	}{
		{"new", nil, found("web:1@a"), "web:1@a", 1},
		{"new and unreachable", nil, unreachable, "web:1", 0},
		{"same digest keeps Docker's platforms", spec("web:1", "web:1@a", 3), found("web:1@a"), "web:1@a", 3},
		{"moved tag", spec("web:1", "web:1@a", 3), found("web:1@b"), "web:1@b", 1},
		{"unreachable keeps the digest", spec("web:1", "web:1@a", 3), unreachable, "web:1@a", 3},
		{"unreachable with another tag", spec("web:10", "web:10@a", 3), unreachable, "web:1", 0},
		{"not queried keeps the digest", spec("web:1", "web:1@a", 3), nil, "web:1@a", 3},
		{"not queried keeps a manual update, as in Docker", spec("web:1", "web:2", 0), nil, "web:2", 0},
		{"not queried with another tag", spec("web:0", "web:0@a", 3), nil, "web:1", 0},
	} {
		got := spec("web:1", "web:1", 0)
		setImage(got, test.old, test.lookup)
		if image, n := got.Task.GetContainer().Image, len(got.Task.Placement.Platforms); image != test.image || n != test.platforms {
			t.Errorf("%s: got %s with %d platforms, want %s with %d", test.name, image, n, test.image, test.platforms)
		}
	}
}
