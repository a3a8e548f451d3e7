package model_test

import (
	"testing"

	"skep/api"
	"skep/model"
)

func image(name, credentials string) *api.ServiceSpec {
	c := &api.ContainerSpec{Image: name}
	if credentials != "" {
		c.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: credentials}
	}
	return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: c}}}
}

func TestCredentialsStayWithTheirRegistry(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		why       string
		old, next *api.ServiceSpec
		want      string
	}{
		{"another version of the image", image("r.example/web:1", "key"), image("r.example/web:2", ""), "key"},
		{"new credentials", image("r.example/web:1", "key"), image("r.example/web:1", "new"), "new"},
		{"an image of another registry", image("r.example/web:1", "key"), image("s.example/web:1", ""), ""},
		{"default registry", image("r.example/web:1", "key"), image("web:1", ""), ""},
		{"no previous credentials", image("r.example/web:1", ""), image("r.example/web:2", ""), ""},
		{"no container any more", image("r.example/web:1", "key"), &api.ServiceSpec{Task: &api.TaskSpec{}}, ""},
	} {
		if got := model.KeepCredentials(test.old, test.next).GetTask().GetContainer().GetPullOptions().GetRegistryAuth(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.why, got, test.want)
		}
	}
}

func TestCredentialsAreRedacted(t *testing.T) {
	t.Parallel()
	svc := &api.Service{Id: "web", Spec: image("r.example/web:2", "key"), PreviousSpec: image("r.example/web:1", "old")}
	shown := model.RedactService(svc)
	if shown.GetSpec().GetTask().GetContainer().GetPullOptions() != nil || shown.GetPreviousSpec().GetTask().GetContainer().GetPullOptions() != nil {
		t.Errorf("a service is shown as %v", shown)
	}
	if task := model.RedactTask(&api.Task{Id: "t", Spec: svc.GetSpec().GetTask()}); task.GetSpec().GetContainer().GetPullOptions() != nil || task.GetSpec().GetContainer().GetImage() == "" {
		t.Errorf("a task is shown as %v", task)
	}
	if svc.GetSpec().GetTask().GetContainer().GetPullOptions().GetRegistryAuth() != "key" {
		t.Error("the stored service has lost its credentials")
	}
}
