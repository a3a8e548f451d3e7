package pair_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state/pair"
)

func TestRedirectNeverCreatesTheSocketPath(t *testing.T) {
	task := func(socket string, create bool) *api.Task {
		return &api.Task{Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Mounts: []*api.Mount{
			{Source: socket, BindOptions: &api.Mount_BindOptions{Createmountpoint: create}},
			{Source: "/data", BindOptions: &api.Mount_BindOptions{Createmountpoint: true}},
		}}}}}
	}
	got := pair.Redirect{To: "/skep.sock"}.Apply(task("/run/docker.sock", true))
	if want := task("/skep.sock", false); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
