package pair_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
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

func TestLabelledTaskGetsOnlyTheReadSocket(t *testing.T) {
	task := func(source string, container, service map[string]string) *api.Task {
		c := &api.ContainerSpec{Labels: container, Mounts: []*api.Mount{{Source: source}}}
		return &api.Task{
			Spec:               &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}},
			ServiceAnnotations: &api.Annotations{Labels: service},
		}
	}
	derived := map[string]string{state.ReadSocketLabel: "read"}
	both := pair.Redirect{To: "/run/skep.sock", ReadTo: "/read.sock"}
	const none = "/dev/null/this-node-serves-no-read-socket"
	for name, test := range map[string]struct {
		redirect pair.Redirect
		task     *api.Task
		want     string
	}{
		"no label":               {both, task("/run/docker.sock", nil, nil), "/run/skep.sock"},
		"label":                  {both, task("/run/docker.sock", derived, nil), "/read.sock"},
		"label and Skep's path":  {both, task("/run/skep.sock", derived, nil), "/read.sock"},
		"label and a link to it": {both, task("/var/run/skep.sock", derived, nil), "/read.sock"},
		"only the service label": {both, task("/run/docker.sock", nil, map[string]string{state.DockerAPILabel: ""}), "/read.sock"},
		"the read socket itself": {both, task("/read.sock", nil, nil), "/read.sock"},
		"an older swarmd":        {pair.Redirect{To: "/skep.sock"}, task("/run/docker.sock", derived, nil), none},
		"a worker":               {pair.Redirect{}, task("/var/run/docker.sock", derived, nil), none},
	} {
		if got := test.redirect.Apply(test.task).GetSpec().GetContainer().GetMounts()[0].GetSource(); got != test.want {
			t.Errorf("%s: mounts %s, want %s", name, got, test.want)
		}
	}
}
