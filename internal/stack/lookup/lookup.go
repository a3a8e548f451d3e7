package lookup

import (
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/manager/orchestrator"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// ServicesOf returns the services of a stack, sorted by name, without its one-off jobs.
func ServicesOf(s *store.Snapshot, stack string) []*api.Service {
	var found []*api.Service
	for v := range s.Services.All() {
		if Belongs(v.GetSpec().GetAnnotations(), stack) && !state.IsOneOff(v.GetSpec()) {
			found = append(found, v)
		}
	}
	slices.SortFunc(found, func(a, b *api.Service) int { return strings.Compare(store.NameOf(a), store.NameOf(b)) })
	return found
}

// DeploysOf returns the stored deploys of a stack, oldest first.
func DeploysOf(s *store.Snapshot, stack string) []*skep.StackDeploy {
	found := slices.DeleteFunc(collection.Deploys().All(s), func(d *skep.StackDeploy) bool { return d.Stack != stack })
	slices.SortStableFunc(found, func(a, b *skep.StackDeploy) int { return a.StartedAt.AsTime().Compare(b.StartedAt.AsTime()) })
	return found
}

// FileDeploysOf is [DeploysOf] without the stops, starts and restarts.
func FileDeploysOf(s *store.Snapshot, stack string) []*skep.StackDeploy {
	return slices.DeleteFunc(DeploysOf(s, stack), func(d *skep.StackDeploy) bool { return d.Operation != skep.StackDeploy_DEPLOY })
}

// Live reports whether a task is running or is meant to start.
func Live(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}

// RunningTasks returns the tasks of v that run and are meant to. v may be nil.
func RunningTasks(s *store.Snapshot, v *api.Service) []*api.Task {
	if v == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(s.TasksOf(v.Id)), func(t *api.Task) bool {
		return !Live(t) || t.GetStatus().GetState() != api.TaskState_RUNNING
	})
}

// Convergence returns how far the tasks of v are from its spec.
func Convergence(s *store.Snapshot, v *api.Service) *skep.ServiceConvergence {
	return orchestrator.Convergence(v, s.TasksOf(v.Id), s.Nodes)
}

// HasCompleted reports whether v has done its work. It starts no task by itself, and a stop and a start would run it again.
func HasCompleted(s *store.Snapshot, v *api.Service) bool {
	if state.Scheduled(v.Spec) || state.StackStopped(v.Spec) {
		return false
	}
	status := Convergence(s, v)
	return status.Completed > 0 && status.Completed >= status.Desired
}

// RolledBack reports whether the last update of v is being or has been rolled back.
func RolledBack(v *api.Service) bool {
	return model.RollingBack(v) || model.WasRollingBack(v) || v.GetUpdateStatus().GetState() == api.UpdateStatus_ROLLBACK_COMPLETED
}
