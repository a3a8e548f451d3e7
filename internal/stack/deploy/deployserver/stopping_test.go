package deployserver

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func TestGraceInUse(t *testing.T) {
	t.Parallel()
	const grace = 30 * time.Minute
	for name, c := range map[string]struct {
		declared, used, want time.Duration
		withdrawn            bool
	}{
		"it finishes its job":         {declared: grace, used: 11 * time.Minute, want: grace},
		"it has only just been told":  {declared: grace, used: time.Second},
		"its engine does not kill it": {declared: grace, used: grace + time.Minute},
		"it declares none":            {used: 5 * time.Second},
		"it waits out its stop delay": {declared: grace, used: time.Minute, withdrawn: true},
	} {
		told, container := time.Unix(1e9, 0), &api.ContainerSpec{}
		if c.declared > 0 {
			container.StopGracePeriod = durationpb.New(c.declared)
		}
		task := &api.Task{
			Meta: &api.Meta{UpdatedAt: timestamppb.New(told)}, Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}},
			DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: api.TaskState_RUNNING},
		}
		if c.withdrawn {
			state.SetWithdrawn(task, told)
		}
		if got := graceInUse(task, told.Add(c.used)); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyAReadingMakesAServicePortless(t *testing.T) {
	t.Parallel()
	b := baseline{listening: map[string][]string{"worker": nil, "db": {"0.0.0.0:5432"}, "restarting": nil}}
	d := &skep.StackDeploy{Listening: []string{"db", "restarting"}}
	previous := &skep.StackDeploy{Portless: []string{"db", "stopping", "removed"}}
	got := b.portless(d, previous, []string{"db", "restarting", "stopping", "unread", "worker"})
	if want := []string{"stopping", "worker"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
