package filecopy

import (
	"cmp"
	"slices"
	"strconv"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// instanceOf returns what identifies the replica of t in a selector: its slot, or the node of a global task.
func instanceOf(svc *api.Service, t *api.Task) string {
	if isGlobal(svc) {
		return t.GetNodeId()
	}
	return strconv.FormatUint(t.GetSlot(), 10)
}

func isGlobal(svc *api.Service) bool {
	return svc.GetSpec().GetGlobal() != nil || svc.GetSpec().GetGlobalJob() != nil
}

// hasStarted reports whether t runs, or waits for its first health check.
func hasStarted(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	return reached == api.TaskState_STARTING || reached == api.TaskState_RUNNING
}

// tasksOf returns the tasks of a replica, newest first. An empty instance selects all replicas.
func tasksOf(s *store.Snapshot, svc *api.Service, instance string) []*api.Task {
	var tasks []*api.Task
	for t := range s.TasksOf(svc.GetId()) {
		isSelected := instance == "" || instance == instanceOf(svc, t)
		if isSelected && t.GetDesiredState() != api.TaskState_REMOVE {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return model.ByCreation(b, a) })
	return tasks
}

// replicasOf returns the selected replicas of svc by slot, the running ones first.
func replicasOf(s *store.Snapshot, svc *api.Service, instance string) []*skep.CopyReplica {
	tasks := tasksOf(s, svc, instance)
	slices.SortStableFunc(tasks, func(a, b *api.Task) int { return cmp.Compare(a.GetSlot(), b.GetSlot()) })
	var started, others []*api.Task
	for _, t := range tasks {
		if hasStarted(t) {
			started = append(started, t)
		} else {
			others = append(others, t)
		}
	}
	if isGlobal(svc) && len(started) > 0 {
		others = nil // these may be on nodes that the service has left
	}
	var replicas []*skep.CopyReplica
	listed := map[string]bool{}
	for _, t := range slices.Concat(started, others) {
		selector := &skep.TaskSelector{ServiceId: svc.GetId(), Instance: instanceOf(svc, t)}
		if !listed[selector.Instance] {
			listed[selector.Instance] = true
			replicas = append(replicas, &skep.CopyReplica{Selector: selector, Name: describe.TaskName(t)})
		}
	}
	return replicas
}

// oneOffsOf returns the running one-off tasks that were created from svc.
func oneOffsOf(s *store.Snapshot, svc *api.Service) []*skep.CopyReplica {
	var replicas []*skep.CopyReplica
	for job := range s.Services.All() {
		origin := job.GetSpec().GetAnnotations().GetLabels()[state.OneOffLabel]
		// A deploy user can set the label, and must not get the files that are meant for another stack.
		isOwn := origin == store.NameOf(svc) && claims.StackOf(job) == claims.StackOf(svc)
		if isOwn && slices.ContainsFunc(tasksOf(s, job, ""), hasStarted) {
			replicas = append(replicas, replicasOf(s, job, "")...)
		}
	}
	return replicas
}
