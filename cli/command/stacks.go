package command

import (
	"cmp"
	"context"
	"os"
	"slices"

	"skep/api"
	"skep/internal/project/compose"
	"skep/model"
)

// StackFilter selects the objects of a stack, or of all stacks if name is empty.
func StackFilter(name string) map[string]string { return map[string]string{model.StackLabel: name} }

// StackServices lists the services of a stack, or of all stacks if name is empty, sorted by name.
func StackServices(ctx context.Context, control api.ControlClient, name string) ([]*api.Service, error) {
	r, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{Labels: StackFilter(name)}})
	slices.SortFunc(r.GetServices(), func(x, y *api.Service) int { return cmp.Compare(ServiceName(x), ServiceName(y)) })
	return r.GetServices(), err
}

// TasksOfServices lists the tasks of at least one service.
func TasksOfServices(ctx context.Context, control api.ControlClient, services ...*api.Service) ([]*api.Task, error) {
	filters := &api.ListTasksRequest_Filters{}
	for _, s := range services {
		filters.ServiceIds = append(filters.ServiceIds, s.Id)
	}
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	return r.GetTasks(), err
}

// IsProjectHere reports whether the project commands act on a stack without any flags.
func IsProjectHere(stack string) bool {
	return compose.ProjectName(compose.Options{Env: os.Environ()}) == stack
}
