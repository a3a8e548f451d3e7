package agent

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

func (d taskDependencies) Volume(id string) (string, error) {
	if !slices.ContainsFunc(d.task.GetVolumes(), func(v *api.VolumeAttachment) bool { return v.GetId() == id }) {
		return "", fmt.Errorf("volume %s is not assigned to task %s", id, d.task.GetId())
	}
	return d.volumes.Path(id)
}

// retryNow wakes all tasks that are waiting to retry.
func (s *supervisor) retryNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.tasks {
		if e.runner != nil {
			e.runner.retryNow()
		}
	}
}

// hasVolume reports whether a task uses the volume. Tasks still waiting for it do not count.
func (s *supervisor) hasVolume(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.tasks {
		if state := e.status().GetState(); state >= api.TaskState_READY && model.UsesVolume(e.task, state, id) {
			return true
		}
	}
	return false
}

// keptVolumes returns the volumes of the local tasks that keep running under a complete
// assignment. The managers shut down the tasks of a lost node, so these volumes cannot have been
// detached in the meantime.
func (s *supervisor) keptVolumes(changes []*api.AssignmentChange) map[string]bool {
	kept := make(map[string]bool)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, change := range changes {
		task := change.GetAssignment().GetTask()
		e := s.tasks[task.GetId()]
		if e == nil || e.gone || model.Terminal(e.status().GetState()) || !model.Wanted(task.GetDesiredState()) {
			continue
		}
		for _, v := range task.GetVolumes() {
			kept[v.GetId()] = true
		}
	}
	return kept
}

// reportVolumes reports unmounted volumes. PermissionDenied means that the managers no longer
// expect the report.
func (s *session) reportVolumes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.agent.supervisor.volumes.UnmountedReady():
		}
		request := &api.UpdateVolumeStatusRequest{SessionId: s.id}
		for _, id := range s.agent.supervisor.volumes.TakeUnmounted() {
			request.Updates = append(request.Updates, &api.UpdateVolumeStatusRequest_VolumeStatusUpdate{Id: id, Unpublished: true})
		}
		if len(request.Updates) == 0 {
			continue
		}
		if _, err := s.client.UpdateVolumeStatus(ctx, request); err != nil && status.Code(err) != codes.PermissionDenied {
			return fmt.Errorf("report volumes: %w", err)
		}
	}
}
