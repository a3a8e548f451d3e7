package orchestrator

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/internal/state"
)

func TestCheckRetries(t *testing.T) {
	t.Parallel()
	type spec = *api.ServiceSpec
	for name, c := range map[string]struct {
		change func(spec)
		want   int32
	}{
		"a database":           {func(spec) {}, 31},
		"its files allow more": {func(s spec) { s.Task.GetContainer().Healthcheck.Retries = 100 }, 100},
		"no interval":          {func(s spec) { s.Task.GetContainer().Healthcheck.Interval = nil }, 11},
		"the image's check":    {func(s spec) { s.Task.GetContainer().Healthcheck = nil }, 61},
		"two replicas":         {func(s spec) { s.GetReplicated().Replicas = 2 }, 0},
		"a route":              {func(s spec) { s.Annotations.Labels["traefik.enable"] = "true" }, 31},
		"read-only data":       {func(s spec) { s.Task.GetContainer().Mounts[0].Readonly = true }, 0},
		"a stack file":         {func(s spec) { s.Annotations.Labels = nil }, 0},
	} {
		s := &api.ServiceSpec{
			Annotations: &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true"}},
			Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
			Task: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
				Mounts:      []*api.Mount{{Type: api.Mount_VOLUME, Source: "data", Target: "/data"}},
				Healthcheck: &api.HealthConfig{Test: []string{"CMD", "pg_isready"}, Interval: durationpb.New(10 * time.Second)},
			}}},
		}
		c.change(s)
		task := &api.Task{Spec: s.Task}
		labelCheckRetries(&api.Service{Spec: s}, task)
		if got := state.CheckRetries(task); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
