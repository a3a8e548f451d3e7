package object

import (
	"slices"

	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// KeepsRunning reports whether the named service exists, is neither a job nor stopped, and has a task that has not ended.
func KeepsRunning(s *store.Snapshot, name string) bool {
	v, exists := s.Services.Named(name)
	if !exists || model.Job(v.Spec) || state.StackStopped(v.Spec) {
		return false
	}
	return slices.ContainsFunc(slices.Collect(s.TasksOf(v.Id)), Live)
}
