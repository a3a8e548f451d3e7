package lookup

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// UpdateOf returns the running or the latest unattended update of a stack, or nil.
func UpdateOf(s *store.Snapshot, stack string) *skep.UnattendedUpdate {
	u, _ := collection.UnattendedUpdates().Get(s, state.UnattendedUpdateID(stack))
	return u
}

// BusyWith names the operation that keeps an unattended update of a stack from starting, or returns "". An update waits for
// a job by itself.
func BusyWith(s *store.Snapshot, stack string) string {
	if u := UpdateOf(s, stack); u != nil && u.Phase != skep.UnattendedUpdate_ENDED {
		return "an update"
	}
	if b, exists := collection.DataRollbacks().Get(s, state.DataRollbackID(stack)); exists && b.Phase != skep.DataRollback_ENDED {
		return "a rollback with data"
	}
	if slices.ContainsFunc(DeploysOf(s, stack), func(d *skep.StackDeploy) bool { return d.Phase != skep.StackDeploy_ENDED }) {
		return "a deploy"
	}
	if DataIsBusy(s, stack) {
		return "a move or a restore"
	}
	return ""
}

// DataIsBusy reports whether some data of a stack is being moved or restored.
func DataIsBusy(s *store.Snapshot, stack string) bool {
	var names []string
	for _, c := range claims.List(s) {
		if claims.BelongsTo(s, c.Service, stack) {
			names = append(names, c.Volume)
		}
	}
	return transfer.Busy(s, names...) != nil
}

// RunningJob returns a job of a stack that has a task which has not ended, or nil. It may be a one-off job.
func RunningJob(s *store.Snapshot, stack string) *api.Service {
	for v := range s.Services.All() {
		isJobOfStack := model.Job(v.Spec) && Belongs(v.Spec.GetAnnotations(), stack)
		if isJobOfStack && slices.ContainsFunc(slices.Collect(s.TasksOf(v.Id)), Live) {
			return v
		}
	}
	return nil
}
