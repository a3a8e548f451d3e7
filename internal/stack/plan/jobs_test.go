package plan_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestJobRunsAgainForChangedFiles(t *testing.T) {
	t.Parallel()
	project := func(filesChangedAt time.Time) []*skep.StackPart {
		job := stacktest.ContainerService("migrate", "migrate", 1)
		job.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: 1, TotalCompletions: 1}}
		job.Annotations.Labels[state.ComposeLabel] = "true"
		migrate, web := stacktest.ServicePart(job), stacktest.ServicePart(stacktest.ContainerService("web", "web", 1))
		migrate.GetService().FilesChangedAt = timestamppb.New(filesChangedAt)
		web.GetService().Stage = 1
		web.GetService().DependsOn = []*skep.StackDependency{{Service: "migrate", Condition: "service_completed_successfully"}}
		return []*skep.StackPart{migrate, web}
	}
	f, now := stacktest.New(t, 1), time.Now()
	f.MustApply(project(now.Add(-time.Hour))...)
	stacktest.ExpectWarning(t, f.MustPlan(project(now.Add(-time.Hour))...), "")
	plan := f.MustPlan(project(now.Add(time.Hour))...)
	stacktest.ExpectWarning(t, plan, "the job runs again, because its mounted files have changed")
	if c := plan.Changes[0]; !plan.GetChanged() || !c.Rerun || c.Started != 1 {
		t.Errorf("the plan does not run the job: %v", plan)
	}
}

func TestLeaderRefusesALoss(t *testing.T) {
	t.Parallel()
	web := func(env string) *skep.StackPart {
		spec := stacktest.ContainerService("web", "web", 1)
		spec.Annotations.Labels[state.ComposeLabel] = "true"
		spec.Task.GetContainer().Env = []string{env}
		return stacktest.ServicePart(spec)
	}
	f := stacktest.New(t, 1)
	f.MustApply(web("TOKEN=one"))
	unset := web("TOKEN")
	unset.GetService().UnsetVariables = []*skep.UnsetVariable{{Name: "TOKEN", Field: "environment.TOKEN"}}
	r := f.Request([]*skep.StackPart{unset})
	if _, err := f.PredictValid(t.Context(), r); err == nil {
		t.Error("the loss is not refused")
	}
	r.Options.AcceptedLosses = []string{"TOKEN"}
	if _, err := f.PredictValid(t.Context(), r); err != nil {
		t.Errorf("the accepted loss is refused: %v", err)
	}
}
