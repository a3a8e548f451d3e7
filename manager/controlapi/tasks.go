package controlapi

import (
	"context"
	"iter"
	"slices"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// GetTask returns a task.
func (s *Server) GetTask(_ context.Context, r *api.GetTaskRequest) (*api.GetTaskResponse, error) {
	snapshot := s.store.Read()
	t, err := find[*api.Task](snapshot, r.GetTaskId())
	if err != nil {
		return nil, err
	}
	return &api.GetTaskResponse{Task: taskResponse(snapshot, t)}, nil
}

// ListTasks returns the tasks that match the filters. Names match model.TaskName and
// labels match the service's labels.
func (s *Server) ListTasks(_ context.Context, r *api.ListTasksRequest) (*api.ListTasksResponse, error) {
	f, snapshot := r.GetFilters(), s.store.Read()
	if len(f.GetNodeIds()) > 0 {
		f = model.Shallow(f)
		f.NodeIds = pair.StoredIDs(snapshot.Nodes.Get, f.NodeIds)
	}
	tasks := list(candidates(snapshot, f), func(t *api.Task) bool {
		name := ""
		if len(f.GetNames())+len(f.GetNamePrefixes()) > 0 {
			name = model.TaskName(t)
		}
		return matchAll(f, t.GetId(), name, t.GetServiceAnnotations().GetLabels()) &&
			among(f.GetServiceIds(), t.GetServiceId()) &&
			among(f.GetNodeIds(), t.GetNodeId()) &&
			among(f.GetDesiredStates(), t.GetDesiredState()) &&
			among(f.GetRuntimes(), model.RuntimeOf(t.GetSpec())) &&
			(!f.GetUpToDate() || upToDate(snapshot, t))
	})
	for i, t := range tasks {
		tasks[i] = taskResponse(snapshot, t)
	}
	return &api.ListTasksResponse{Tasks: tasks}, nil
}

// RemoveTask deletes a task. Its agent stops it, and the orchestrator replaces it if
// needed.
func (s *Server) RemoveTask(ctx context.Context, r *api.RemoveTaskRequest) (*api.RemoveTaskResponse, error) {
	if err := remove(ctx, s, r.GetTaskId(), func(*store.Tx, *api.Task) error { return nil }); err != nil {
		return nil, err
	}
	return &api.RemoveTaskResponse{}, nil
}

// taskResponse returns t redacted, and with the ID of its pair if a paired swarmd runs it.
func taskResponse(s *store.Snapshot, t *api.Task) *api.Task {
	return model.RedactTask(pair.TaskView(s.Nodes.Get, t))
}

// candidates yields the tasks that may match f, using an index where possible.
func candidates(s *store.Snapshot, f *api.ListTasksRequest_Filters) iter.Seq[*api.Task] {
	lookUp, ids := s.TasksOf, f.GetServiceIds()
	if len(ids) == 0 {
		lookUp, ids = s.TasksOn, f.GetNodeIds()
	}
	// The indexes omit tasks without a service or node.
	if len(ids) == 0 || slices.Contains(ids, "") {
		return s.Tasks.All()
	}
	ids = slices.Compact(slices.Sorted(slices.Values(ids))) // a request may repeat an ID many times
	return func(yield func(*api.Task) bool) {
		for _, id := range ids {
			for t := range lookUp(id) {
				if !yield(t) {
					return
				}
			}
		}
	}
}

func upToDate(s *store.Snapshot, t *api.Task) bool {
	service, ok := s.Services.Get(t.GetServiceId())
	if !ok {
		return false
	}
	node, _ := s.Nodes.Get(t.GetNodeId())
	return !model.Outdated(service, t, node)
}
