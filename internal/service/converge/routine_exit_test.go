package converge

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func TestWhichExitsAreRoutine(t *testing.T) {
	t.Parallel()
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	type edit func(*api.ServiceSpec, *Exit)
	endsAfter := func(d time.Duration) edit {
		return func(_ *api.ServiceSpec, e *Exit) { e.After.Status.Timestamp = timestamppb.New(start.Add(d)) }
	}
	recorded := func(run time.Duration, output string, killed bool) edit {
		return func(_ *api.ServiceSpec, e *Exit) {
			e.Check = &skep.NodeCheck{RunTime: durationpb.New(run), Output: output, Killed: killed}
		}
	}
	was := func(reached api.TaskState) edit {
		return func(_ *api.ServiceSpec, e *Exit) { e.Before.Status.State = reached }
	}
	checked := func(spec *api.ServiceSpec, _ *Exit) {
		spec.Task.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "true"}}
	}
	noProcess := func(_ *api.ServiceSpec, e *Exit) { e.Before.Status.GetContainer().Pid = 0 }
	olderSwarmd := func(_ *api.ServiceSpec, e *Exit) { e.Check = &skep.NodeCheck{} }
	fails := func(_ *api.ServiceSpec, e *Exit) { e.After.Status.State = api.TaskState_FAILED }
	stopped := func(_ *api.ServiceSpec, e *Exit) { state.SetStopped(e.After, state.Stop{Code: state.StopUpdated}) }
	noProject := func(spec *api.ServiceSpec, _ *Exit) { spec.Annotations.Labels = nil }
	site := func(spec *api.ServiceSpec, _ *Exit) { spec.Annotations.Labels["traefik.enable"] = "true" }
	port := func(spec *api.ServiceSpec, _ *Exit) {
		spec.Endpoint = &api.EndpointSpec{Ports: []*api.PortConfig{{TargetPort: 80}}}
	}
	loopbackPort := func(spec *api.ServiceSpec, _ *Exit) {
		spec.Task.GetContainer().Labels = map[string]string{state.LoopbackPortsLabel: "127.0.0.1:8080:80"}
	}
	addressPort := func(spec *api.ServiceSpec, _ *Exit) {
		ports := []state.HostPort{{Address: "192.0.2.7", Published: "53", Target: 53, Protocol: "udp"}}
		state.SetHostSettings(spec.Task.GetContainer(), state.HostSettings{Ports: ports})
	}
	onFailure := func(spec *api.ServiceSpec, _ *Exit) {
		spec.Task.Restart = &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE}
	}
	for name, c := range map[string]struct {
		edits   []edit
		routine bool
	}{
		"30 seconds":                     {[]edit{endsAfter(30 * time.Second)}, true},
		"29 seconds":                     {[]edit{endsAfter(29 * time.Second)}, false},
		"long pull":                      {[]edit{was(api.TaskState_PREPARING)}, false},
		"late report of a short run":     {[]edit{recorded(time.Second, "", false)}, false},
		"start was never reported":       {[]edit{was(api.TaskState_READY), recorded(time.Minute, "", false)}, true},
		"healthy only shortly before":    {[]edit{checked, endsAfter(time.Second), recorded(31*time.Second, "", false)}, true},
		"last check ended with it":       {[]edit{checked, recorded(time.Minute, "exit status 137", false)}, true},
		"stopped as unhealthy":           {[]edit{checked, recorded(time.Minute, "no queue", true)}, false},
		"never healthy":                  {[]edit{checked, noProcess, recorded(time.Minute, "no queue", false)}, false},
		"never healthy, without a reply": {[]edit{noProcess}, false},
		"health check, without a reply":  {[]edit{checked}, false},
		"health check, older swarmd":     {[]edit{checked, olderSwarmd}, true},
		"repeated report":                {[]edit{was(api.TaskState_COMPLETE), recorded(time.Minute, "", false)}, false},
		"error":                          {[]edit{fails}, false},
		"stopped by a manager":           {[]edit{stopped}, false},
		"no project":                     {[]edit{noProject}, false},
		"site":                           {[]edit{site}, false},
		"published port":                 {[]edit{port}, false},
		"port on loopback":               {[]edit{loopbackPort}, false},
		"port on one address":            {[]edit{addressPort}, false},
		"not restarted":                  {[]edit{onFailure}, false},
	} {
		spec := &api.ServiceSpec{
			Annotations: &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true"}},
			Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{}}},
		}
		taskAt := func(reached api.TaskState, at time.Time) *api.Task {
			container := &api.TaskStatus_Container{Container: &api.ContainerStatus{Pid: 7}}
			return &api.Task{Spec: spec.Task, Status: &api.TaskStatus{State: reached, Timestamp: timestamppb.New(at), RuntimeStatus: container}}
		}
		e := Exit{Before: taskAt(api.TaskState_RUNNING, start), After: taskAt(api.TaskState_COMPLETE, start.Add(time.Minute))}
		for _, edit := range c.edits {
			edit(spec, &e)
		}
		if got := e.IsRoutine(spec); got != c.routine {
			t.Errorf("%s: got %t, want %t", name, got, c.routine)
		}
	}
}
