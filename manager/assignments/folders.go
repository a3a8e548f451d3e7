package assignments

import (
	"skep/api"
	"skep/model"
	"skep/store"
)

// Held returns the tasks, by ID, that await their folders. The caller has them checked, and then calls Sync. The map
// belongs to the set and is valid until the next call.
func (s *Set) Held() map[string]*api.Task { return s.held }

// holdForFolders adds task to the held ones if it awaits its folders, and reports whether it does.
func (s *Set) holdForFolders(snapshot *store.Snapshot, task *api.Task) bool {
	if s.AwaitsFolders == nil || !s.AwaitsFolders(snapshot, task) {
		return false
	}
	if s.held == nil {
		s.held = make(map[string]*api.Task)
	}
	s.held[task.GetId()] = task
	return true
}

// onlyPrepared returns a copy of task that its worker does not start. A worker that was told to start it ignores that.
func onlyPrepared(task *api.Task) *api.Task {
	task = model.Shallow(task)
	task.DesiredState = min(task.DesiredState, api.TaskState_READY)
	return task
}
