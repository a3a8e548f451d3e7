package controlapi

import (
	"context"

	"skep/api"
	"skep/manager/orchestrator"
	"skep/store"
)

// ListServiceStatuses returns task counts in request order. An unknown service has zero
// counts.
func (s *Server) ListServiceStatuses(_ context.Context, r *api.ListServiceStatusesRequest) (*api.ListServiceStatusesResponse, error) {
	snapshot := s.store.Read()
	statuses := make([]*api.ListServiceStatusesResponse_ServiceStatus, len(r.GetServices()))
	counted := make(map[string]*api.ListServiceStatusesResponse_ServiceStatus, min(len(statuses), snapshot.Services.Len()))
	for i, id := range r.GetServices() {
		if counted[id] == nil { // a request may repeat an ID many times
			counted[id] = statusOf(snapshot, id)
		}
		statuses[i] = counted[id]
	}
	return &api.ListServiceStatusesResponse{Statuses: statuses}, nil
}

// statusOf converts a service's convergence. For a job, the protocol's desired count is the
// number of tasks that may run now.
func statusOf(s *store.Snapshot, id string) *api.ListServiceStatusesResponse_ServiceStatus {
	status := &api.ListServiceStatusesResponse_ServiceStatus{ServiceId: id}
	service, ok := s.Services.Get(id)
	if !ok {
		return status
	}
	c := orchestrator.Convergence(service, s.TasksOf(id), &s.Nodes)
	status.RunningTasks, status.DesiredTasks = c.Running, c.Desired
	switch mode := service.GetSpec().GetMode().(type) {
	case *api.ServiceSpec_ReplicatedJob:
		status.DesiredTasks, status.CompletedTasks = mode.ReplicatedJob.GetMaxConcurrent(), c.Completed
	case *api.ServiceSpec_GlobalJob:
		status.DesiredTasks, status.CompletedTasks = c.Desired-c.Completed, c.Completed
	}
	return status
}
