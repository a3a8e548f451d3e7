package stackcmd

import (
	"slices"
	"testing"

	"skep/api"
	"skep/internal/project/compose"
	"skep/internal/state"
)

func TestImageTagsFollowTheRunningTasks(t *testing.T) {
	t.Parallel()
	specOf := func(image string) *api.TaskSpec {
		return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}}
	}
	labels := map[string]string{state.ComposeLabel: "true", compose.ImageLabel: "db:1"}
	db := &api.Service{Id: "db", Spec: &api.ServiceSpec{Annotations: &api.Annotations{Labels: labels}, Task: specOf("db:1@new")}}
	const choice = "  # several images ran with this tag, so choose one: "
	for _, c := range []struct{ running, want []string }{
		{nil, []string{`  docker tag "db:1@new" "db:1"`}},
		{[]string{"db:1@old", "db:1@old"}, []string{`  docker tag "db:1@old" "db:1"`}},
		{[]string{"db:0@old"}, []string{`  docker tag "db:0@old" "db:0"`}},
		{[]string{"db:1@old", "db:1@new"}, []string{choice + `docker tag "db:1@new" "db:1"`, choice + `docker tag "db:1@old" "db:1"`}},
	} {
		var tasks []*api.Task
		for _, image := range c.running {
			const running = api.TaskState_RUNNING
			tasks = append(tasks, &api.Task{ServiceId: "db", Spec: specOf(image), DesiredState: running, Status: &api.TaskStatus{State: running}})
		}
		if got := imageTagLines([]*api.Service{db}, tasks)[1:]; !slices.Equal(got, c.want) {
			t.Errorf("with %q running: got %q, want %q", c.running, got, c.want)
		}
	}
	db.PreviousSpec, db.UpdateStatus = &api.ServiceSpec{Task: specOf("db:1@old")}, &api.UpdateStatus{State: api.UpdateStatus_PAUSED}
	if got := imageTagLines([]*api.Service{db}, nil); !slices.Contains(got, choice+`docker tag "db:1@old" "db:1"`) {
		t.Errorf("after a failed update: got %q", got)
	}
}
