package assignments

import (
	"skep/api"
	"skep/model"
	"skep/store"
)

// Blocked returns the tasks, by ID, that await their folders. The caller has them checked, and then calls Sync. The map
// belongs to the set and is valid until the next call.
func (s *Set) Blocked() map[string]*api.Task { return s.blocked }

// blockForFolders adds task to the blocked ones if it awaits its folders, and reports whether it does.
func (s *Set) blockForFolders(snapshot *store.Snapshot, task *api.Task) bool {
	if s.AwaitsFolders == nil || !s.AwaitsFolders(snapshot, task) {
		return false
	}
	if s.blocked == nil {
		s.blocked = make(map[string]*api.Task)
	}
	s.blocked[task.GetId()] = task
	return true
}

// onlyPrepared returns a copy of task that its worker does not start. A worker that was told to start it ignores that.
func onlyPrepared(task *api.Task) *api.Task {
	task = model.Shallow(task)
	task.DesiredState = min(task.DesiredState, api.TaskState_READY)
	return task
}
