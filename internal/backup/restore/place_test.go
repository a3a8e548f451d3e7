package restore

import (
	"testing"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
)

func TestANodeThatCannotPullAShippedImageIsNotBlamedForConstraints(t *testing.T) {
	t.Parallel()
	n := pair.WithRecord(&api.Node{Id: "a"}, pair.Record{Swarmd: "ad", Images: pair.Images{Problem: "the cause, and its cure"}})
	task := &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: state.ImageHost + "/db@sha256:1"}}}
	if got, want := whyUnsuited(n, task), "cannot pull shipped images: the cause, and its cure"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
