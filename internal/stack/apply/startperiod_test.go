package apply_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/project/compose"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
)

func projectService(name, image string) *skep.StackPart {
	spec := stacktest.ContainerService(name, image, 1)
	spec.Annotations.Labels[state.ComposeLabel] = "true"
	return stacktest.ServicePart(spec)
}

func TestCheckOfAnImageGetsAStartPeriod(t *testing.T) {
	t.Parallel()
	f := stacktest.New(t, 1)
	expect := func(part *skep.StackPart, want bool) {
		t.Helper()
		f.MustApply(part)
		svc, _ := f.Store.Read().Services.Named(part.GetService().Spec.Annotations.Name)
		check := svc.Spec.Task.GetContainer().GetHealthcheck()
		if got := check.GetStartPeriod().AsDuration() == compose.DefaultStartPeriod; got != want || len(check.GetTest()) > 0 {
			t.Errorf("%s has the health check %v", store.NameOf(svc), check)
		}
		if plan := f.MustPlan(part); plan.GetChanged() {
			t.Errorf("the same files change the service: %v", plan)
		}
	}
	expect(projectService("new", "db"), true)
	expect(stacktest.ServicePart(stacktest.ContainerService("of-a-stack-file", "db", 1)), false)

	// Version 0.3.0 supplied none.
	ids := map[string]string{}
	for _, name := range []string{"working", "killed"} {
		r, err := f.Control(f.Store).CreateService(t.Context(), &api.CreateServiceRequest{Spec: projectService(name, "db").GetService().Spec})
		if err != nil {
			t.Fatal(err)
		}
		ids[name] = r.Service.Id
	}
	if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
		svc, _ := tx.Services.Get(ids["killed"])
		return tx.Create(&api.Task{
			Id: "t", ServiceId: svc.Id, Slot: 1, NodeId: "n0", Spec: svc.Spec.Task, DesiredState: api.TaskState_SHUTDOWN,
			Status: &api.TaskStatus{State: api.TaskState_FAILED, Err: "task: non-zero exit (137): dockerexec: unhealthy container"},
		})
	}); err != nil {
		t.Fatal(err)
	}
	stacktest.ExpectWarning(t, f.MustPlan(projectService("killed", "db")), "restarts only to get a start period")
	expect(projectService("killed", "db"), true)
	expect(projectService("working", "db"), false)
	expect(projectService("working", "db:2"), false) // its image may allow more than five minutes
	expect(projectService("new", "db:2"), true)
}
