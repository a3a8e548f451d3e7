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

func (s scope) Volume(id string) (string, error) {
	if !slices.ContainsFunc(s.task.GetVolumes(), func(v *api.VolumeAttachment) bool { return v.GetId() == id }) {
		return "", fmt.Errorf("volume %s is not assigned to task %s", id, s.task.GetId())
	}
	return s.volumes.Path(id)
}

// hurry lets tasks look again for what they lacked.
func (w *worker) hurry() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.tasks {
		if e.machine != nil {
			e.machine.hurry()
		}
	}
}

// hasVolume reports whether a task here has a volume: one that waits for it has it not yet.
func (w *worker) hasVolume(id string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.tasks {
		if state := e.status().GetState(); state >= api.TaskState_READY && model.UsesVolume(e.task, state, id) {
			return true
		}
	}
	return false
}

// keptVolumes returns the volumes of the tasks that are here and that a complete assignment lets go on. When the managers
// lose a node they stop its tasks: such a volume has been here all the time.
func (w *worker) keptVolumes(changes []*api.AssignmentChange) map[string]bool {
	kept := make(map[string]bool)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, change := range changes {
		task := change.GetAssignment().GetTask()
		e := w.tasks[task.GetId()]
		if e == nil || e.gone || model.Terminal(e.status().GetState()) || !model.Wanted(task.GetDesiredState()) {
			continue
		}
		for _, v := range task.GetVolumes() {
			kept[v.GetId()] = true
		}
	}
	return kept
}

// reportVolumes tells which volumes have left the node. One that the managers do not wait for any more they may refuse.
func (s *session) reportVolumes(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.agent.worker.volumes.News():
		}
		request := &api.UpdateVolumeStatusRequest{SessionId: s.id}
		for _, id := range s.agent.worker.volumes.GivenUp() {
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
