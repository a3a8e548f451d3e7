package state

import (
	"testing"

	"skep/api"
)

func TestPlainUpdateMessage(t *testing.T) {
	t.Parallel()
	task := func(id string, reached api.TaskState) *api.Task {
		container := &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "web:2@sha256:abc"}}
		return &api.Task{Id: id, Spec: &api.TaskSpec{Runtime: container}, Status: &api.TaskStatus{State: reached}}
	}
	const paused = "update paused " + DueToTask + "t1"
	for _, c := range []struct {
		message string
		task    *api.Task
		want    string
	}{
		{paused + ": out of memory", task("t1", api.TaskState_FAILED), "update paused because a new task with image web:2 failed: out of memory"},
		{paused, task("t1", api.TaskState_REJECTED), "update paused because a new task with image web:2 could not start"},
		{paused, task("t2", api.TaskState_COMPLETE), "update paused because a new task failed"},
		{paused, nil, "update paused because a new task failed"},
		{"update paused on request", nil, "update paused on request"},
	} {
		if got := PlainUpdateMessage(c.message, c.task); got != c.want {
			t.Errorf("%q: got %q, want %q", c.message, got, c.want)
		}
	}
}
