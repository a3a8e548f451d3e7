package servicecmd

import (
	"context"
	"maps"
	"slices"

	"skep/api"
	"skep/internal/service/describe"
)

// nameTasks gives tasks that lack it the name of their service. Releases before 0.3.0 stored it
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

// earlierFailures reads the history of the tasks that have yet to start, for [describe.EarlierFailures].
func earlierFailures(ctx context.Context, control api.ControlClient, tasks []*api.Task) (map[string]string, error) {
	services := map[string]bool{}
	for _, t := range tasks {
		if t.ServiceId != "" && describe.YetToStart(t) {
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
	return describe.EarlierFailures(slices.Values(r.Tasks)), nil
}
