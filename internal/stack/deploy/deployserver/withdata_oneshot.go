package deployserver

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file gives one-shot services, such as migrations, their earlier images when an unattended update restores its data.
// An ordinary rollback does not write these services, because a write would run them again. They cannot be removed either,
// because the next update has no Compose files from which to create them.

// revertOneShots gives the one-shot services the images that they have in r, and starts no task. It can be repeated.
func revertOneShots(ctx context.Context, b *skep.DataRollback, r *apply.Request, in *store.Store) error {
	for _, service := range r.Services {
		name := service.Spec.Annotations.Name
		isOneShot := service.AwaitedToComplete && !model.Job(service.Spec)
		if !isOneShot || slices.Contains(b.Untouched, name) {
			continue
		}
		err := in.Update(ctx, func(tx *store.Tx) error {
			v, _ := tx.Services.Named(name)
			if !lookup.Belongs(v.GetSpec().GetAnnotations(), b.Stack) {
				return nil
			}
			return revertOneShot(tx, v, imageOf(service.Spec.Task))
		})
		if err != nil {
			return lookup.ErrorOf(store.KindService, name, err)
		}
	}
	return nil
}

// revertOneShot records v as completed with the given earlier image, without running it. For example, the restored database
// already has the schema that the earlier migration created. If a replica has no completed task left, v is stopped instead,
// until a deploy runs it.
func revertOneShot(tx *store.Tx, v *api.Service, image string) error {
	if imageOf(v.Spec.Task) == image && lookup.HasCompleted(tx.Snapshot, v) {
		return nil
	}
	spec := proto.CloneOf(state.WithStackStopped(v.Spec, false))
	if container := spec.Task.GetContainer(); container != nil {
		container.Image = image
	}
	v = model.Updated(v, spec, false, tx.Now())
	v.PreviousSpec = nil // 'service rollback' would run it
	v.PreviousSpecVersion = nil
	for _, tasks := range tasksBySlot(tx.Snapshot, v) {
		if err := returnToCompletion(tx, v, tasks); err != nil {
			return err
		}
	}
	return tx.Update(withStopped(v, !lookup.HasCompleted(tx.Snapshot, v)))
}

// tasksBySlot returns the tasks that occupy each slot of v, oldest first. The slots of a global service are its nodes.
func tasksBySlot(s *store.Snapshot, v *api.Service) [][]*api.Task {
	type slot struct {
		number uint64
		node   string
	}
	slots := map[slot][]*api.Task{}
	for _, t := range slices.SortedFunc(s.TasksOf(v.Id), model.ByCreation) {
		at := slot{number: t.Slot}
		if model.IsGlobal(v.Spec) {
			at.node = t.NodeId
		}
		if t.DesiredState != api.TaskState_REMOVE {
			slots[at] = append(slots[at], t)
		}
	}
	return slices.SortedFunc(maps.Values(slots), func(a, b []*api.Task) int { return model.ByCreation(a[0], b[0]) })
}

// returnToCompletion makes a completed task the last one of its slot, and gives it the spec of v, so that the
// orchestrator does not replace it. It changes nothing in a slot without such a task.
func returnToCompletion(tx *store.Tx, v *api.Service, tasks []*api.Task) error {
	kept := completionToKeep(tasks, imageOf(v.Spec.Task))
	if kept < 0 {
		return nil
	}
	for _, later := range tasks[kept+1:] {
		later = model.Shallow(later)
		later.DesiredState = api.TaskState_REMOVE
		if err := tx.Update(later); err != nil {
			return err
		}
	}
	t := model.Shallow(tasks[kept])
	t.Spec = v.Spec.Task
	t.SpecVersion = v.SpecVersion
	return tx.Update(t)
}

// completionToKeep returns the index of the last task that has completed with the given image. If the task history has
// dropped that task, another completed task is used. The result is -1 if no task has completed.
func completionToKeep(tasks []*api.Task, image string) int {
	standIn := -1
	for i, t := range slices.Backward(tasks) {
		wasInterrupted := state.StopOf(t).Code != state.NoStopReason
		if t.GetStatus().GetState() != api.TaskState_COMPLETE || wasInterrupted {
			continue
		}
		if imageOf(t.Spec) == image {
			return i
		}
		standIn = i
	}
	return standIn
}
