package deployserver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sites/readiness"
	"skep/internal/stack/deploy"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/revision"
	"skep/store/swarmds"
)

// This file finds out whether a new image has written to its data, just before an undo would restore the older image. For
// example, a new third-party database has converted a volume that has no backup, and the older image could not read the
// volume any more. Only the services that package deploy lists as UnsavedWriters are examined.

// writesBudget limits how long one call of unsavedWriters waits for the nodes. The caller has locked deployLock meanwhile.
const writesBudget = 10 * time.Second

// HasWritten reports whether the data of the task t may have changed since t started. The task previous is the last task in
// the same slot that had the older image, or nil.
type HasWritten func(ctx context.Context, s *store.Snapshot, t, previous *api.Task) bool

// AskForWrites returns a [HasWritten] that asks the task's node, and assumes a write unless the node rules it out.
func AskForWrites(ask swarmds.Ask) HasWritten {
	return func(ctx context.Context, s *store.Snapshot, t, previous *api.Task) bool {
		if previous == nil { // earlier tasks with the new image may have been deleted too
			return true
		}
		node, _ := s.Nodes.Get(t.NodeId)
		machine := pair.MachineOf(s.Nodes.Get, node)
		if !machine.Paired() {
			return true
		}
		request := &skep.NodeFindWrites{TaskId: t.Id, PreviousTaskId: previous.Id, DeployAge: deployAge(s, t, time.Now())}
		for _, m := range readiness.DataMounts(t.Spec) {
			if m.Source != "" { // an anonymous volume ends with its task
				request.Targets = append(request.Targets, m.Target)
			}
		}
		reply, err := ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_FindWrites{FindWrites: request}})
		return err != nil || !reply.GetWrites().GetUntouched()
	}
}

// deployAge returns the time since the first revision after the stack's last successful revision, or nil if it is unknown.
// The new image cannot have written before that revision was deployed.
func deployAge(s *store.Snapshot, t *api.Task, now time.Time) *durationpb.Duration {
	var next *skep.StackRevision
	for _, r := range slices.Backward(revision.List(s, t.GetServiceAnnotations().GetLabels()[model.StackLabel])) {
		if r.Outcome != skep.StackRevision_SUCCEEDED {
			next = r
			continue
		}
		// A rollback may take back this very revision.
		if next.GetNumber() != r.Number+1 || next.Rollback {
			return nil
		}
		return durationpb.New(now.Sub(next.Time.AsTime()))
	}
	return nil
}

// unsavedWriters returns the services whose new image may have written to data without a backup. The candidates are the
// UnsavedWriters that the undo's record lists for each selected service.
func (r *run) unsavedWriters(ctx context.Context, selected []string) (writers []string) {
	ctx, cancel := context.WithTimeout(ctx, writesBudget)
	defer cancel()
	s := r.leader.planner.Store.Read()
	for _, name := range selected {
		candidates := deploy.ServiceOf(r.record, name).GetUnsavedWriters()
		if len(candidates) == 0 {
			continue
		}
		if r.hasOlderImage(s, name) { // a new leader repeats a write
			continue
		}
		for _, writer := range candidates {
			if r.newImageHasWritten(ctx, s, writer) {
				writers = append(writers, writer)
			}
		}
	}
	return writers
}

// olderImage returns the image that the undo r gives a service, or "" if the undo removes the service.
func (r *run) olderImage(name string) string {
	for _, spec := range r.request.Specs() {
		if spec.Annotations.Name == name {
			return imageOf(spec.Task)
		}
	}
	return ""
}

func (r *run) hasOlderImage(s *store.Snapshot, name string) bool {
	v, exists := s.Services.Named(name)
	return exists && imageOf(v.Spec.GetTask()) == r.olderImage(name)
}

// newImageHasWritten examines, in each slot of a service, the tasks that started after the last task with the older image.
func (r *run) newImageHasWritten(ctx context.Context, s *store.Snapshot, name string) bool {
	v, exists := s.Services.Named(name)
	if !exists {
		return false
	}
	for _, tasks := range startedBySlot(s, v) {
		var previous *api.Task
		var newer []*api.Task
		for _, t := range tasks {
			if imageOf(t.Spec) == r.olderImage(name) {
				previous, newer = t, nil
			} else {
				newer = append(newer, t)
			}
		}
		if slices.ContainsFunc(newer, func(t *api.Task) bool { return r.leader.cfg.HasWritten(ctx, s, t, previous) }) {
			return true
		}
	}
	return false
}

// startedBySlot returns the tasks of v that may have started, oldest first.
func startedBySlot(s *store.Snapshot, v *api.Service) map[string][]*api.Task {
	slots := map[string][]*api.Task{}
	for _, t := range slices.SortedFunc(s.TasksOf(v.Id), model.ByCreation) {
		if mayHaveStarted(t) {
			slot := fmt.Sprint(t.Slot, " ", t.NodeId)
			slots[slot] = append(slots[slot], t)
		}
	}
	return slots
}

// mayHaveStarted is an ordered table: the first row that matches decides.
func mayHaveStarted(t *api.Task) bool {
	switch reached := t.GetStatus().GetState(); {
	case reached < api.TaskState_STARTING, reached == api.TaskState_REJECTED:
		return false
	case reached == api.TaskState_SHUTDOWN: // it may have been replaced during its pull
		return t.GetStatus().GetContainer().GetContainerId() != "" || !model.RanAt(t).IsZero()
	}
	return true
}
