package cli

import (
	"context"
	"maps"
	"slices"

	"skep/api"
	"skep/internal/observe/describe"
	"skep/model"
)

// nameTasks gives tasks that lack it the name of their service. Managers before 0.3.0 stored it
// only in a task that got as far as being allocated.
func nameTasks(ctx context.Context, control api.ControlClient, tasks []*api.Task) error {
	unnamed := func(t *api.Task) bool { return t.ServiceId != "" && t.GetServiceAnnotations().GetName() == "" }
	if !slices.ContainsFunc(tasks, unnamed) {
		return nil
	}
	r, err := control.ListServices(ctx, &api.ListServicesRequest{})
	annotations := map[string]*api.Annotations{}
	for _, s := range r.GetServices() {
		annotations[s.Id] = s.GetSpec().GetAnnotations()
	}
	for _, t := range tasks {
		if unnamed(t) {
			t.ServiceAnnotations = annotations[t.ServiceId]
		}
	}
	return err
}

// earlierFailures returns, by task ID, why the predecessor failed of each task that has yet to start.
// Without it, a slot in a crash loop looks healthy: its current task only waits for the restart delay.
func earlierFailures(ctx context.Context, control api.ControlClient, tasks []*api.Task) (map[string]string, error) {
	services := map[string]bool{}
	for _, t := range tasks {
		if t.ServiceId != "" && yetToStart(t) {
			services[t.ServiceId] = true
		}
	}
	if len(services) == 0 {
		return nil, nil
	}
	selected := &api.ListTasksRequest_Filters{ServiceIds: slices.Collect(maps.Keys(services))}
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: selected})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(r.Tasks, model.ByCreation)
	failures := map[string]string{}
	for _, slot := range groupBy(r.Tasks, describe.TaskName) {
		for i, t := range slot[1:] {
			if cause := slot[i].GetStatus().GetErr(); yetToStart(t) && model.EndedByItself(slot[i]) && cause != "" {
				failures[t.Id] = "last attempt failed: " + cause
			}
		}
	}
	return failures, nil
}

func yetToStart(t *api.Task) bool {
	return model.Wanted(t.DesiredState) && t.GetStatus().GetState() < api.TaskState_RUNNING
}
