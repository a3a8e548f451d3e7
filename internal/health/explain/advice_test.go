package explain

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

func TestRollbackIsAdvisedOnlyIfTheSpecChanged(t *testing.T) {
	t.Parallel()
	spec := func(image string, forced uint64) *api.ServiceSpec {
		container := &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: image}}
		return &api.ServiceSpec{Task: &api.TaskSpec{Runtime: container, ForceUpdate: forced}}
	}
	for name, test := range map[string]struct {
		previous *api.ServiceSpec
		advised  bool
	}{"no previous spec": {nil, false}, "restart": {spec("web:2", 0), false}, "new image": {spec("web:1", 0), true}} {
		advice := PausedUpdateAdvice(store.NewLocal(store.Config{}).Read(), &api.Service{Spec: spec("web:2", 1), PreviousSpec: test.previous})
		if strings.Contains(advice, "rollback") != test.advised || !strings.Contains(advice, "resume") {
			t.Errorf("%s: got %q", name, advice)
		}
	}
}

func TestAdviceForAJobFitsItsLastRun(t *testing.T) {
	t.Parallel()
	for result, want := range map[skep.JobRun_Result]string{
		skep.JobRun_SUCCEEDED: "'swarmctl job run dump'",
		skep.JobRun_RUNNING:   "'swarmctl service update dump --label-add skep.schedule.timeout=",
	} {
		runs := []*skep.JobRun{{Result: result, StartedAt: timestamppb.Now()}}
		if got := ScheduleAdvice(&api.Service{}, &skep.JobSchedule{Name: "dump", Runs: runs}); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want the advice %s", result, got, want)
		}
	}
}

func TestAdviceForAStuckJobOfAStackNamesItsFile(t *testing.T) {
	t.Parallel()
	svc := &api.Service{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: "app_dump", Labels: map[string]string{model.StackLabel: "app"}}}}
	runs := []*skep.JobRun{{Result: skep.JobRun_RUNNING, StartedAt: timestamppb.Now()}}
	got := ScheduleAdvice(svc, &skep.JobSchedule{Name: "app_dump", Runs: runs})
	if !strings.Contains(got, "'skep.schedule.timeout: DURATION'") || strings.Contains(got, "--label-add") {
		t.Errorf("got %q", got)
	}
}
