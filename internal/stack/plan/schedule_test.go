package plan_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
)

func TestScheduledJob(t *testing.T) {
	t.Parallel()
	job := stacktest.ContainerService("backup", "db", 1)
	job.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: 1, MaxConcurrent: 1}}
	job.Annotations.Labels[state.ScheduleLabel] = "@daily"
	f := stacktest.New(t, 1)
	if c := f.MustPlan(stacktest.ServicePart(job)).Changes[0]; c.Action != skep.StackChange_CREATE || c.Started != 0 {
		t.Errorf("got the change {%v}, want a creation that starts no task", c)
	}
	rollback := f.Request([]*skep.StackPart{stacktest.ServicePart(job)})
	rollback.Options.Rollback = true
	if plan, err := f.Plan(t.Context(), rollback); err != nil || plan.Changes[0].Action != skep.StackChange_CREATE {
		t.Errorf("a rollback does not create the job: %v, %v", plan, err)
	}
	f.MustApply(stacktest.ServicePart(job))
	if plan := f.MustPlan(stacktest.ServicePart(job)); plan.GetChanged() {
		t.Errorf("a second deployment changes the job: %v", plan)
	}

	web := stacktest.ServicePart(stacktest.ContainerService("web", "web", 1))
	web.GetService().Stage, web.GetService().DependsOn = 1, []*skep.StackDependency{{Service: "backup"}}
	problems := f.MustPlan(stacktest.ServicePart(job), web).Problems
	if len(problems) != 1 || !strings.Contains(problems[0].Message, `depends on the scheduled job "backup"`) {
		t.Errorf("got the problems %v", problems)
	}
}
