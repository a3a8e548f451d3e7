package state

import (
	"strings"

	"skep/api"
)

// FilesState says whether the container of a task has the files of the last one. Only package keptfiles writes it.
type FilesState string

// A task without a predecessor has none of these states.
const (
	// FilesAwaited keeps the engine from starting the task.
	FilesAwaited FilesState = "awaited"
	// FilesReceived means that the container has the files.
	FilesReceived FilesState = "received"
	// FilesNotNeeded means that the task is meant to start with the files of its image.
	FilesNotNeeded FilesState = "not-needed"
	// FilesLeftBehind means that swarmd has not handed them over in time.
	FilesLeftBehind FilesState = "left-behind"
	// FilesGone means that the last container was removed.
	FilesGone FilesState = "gone"
	// FilesUnsupported means that the engine's storage allows no hand-over.
	FilesUnsupported FilesState = "unsupported"
)

// KeptFiles is the value of KeptFilesLabel.
type KeptFiles struct {
	State FilesState
	// Reason explains FilesLeftBehind and FilesUnsupported.
	Reason string
}

// KeptFilesOf returns the record of t, which may be nil.
func KeptFilesOf(t *api.Task) KeptFiles {
	state, reason, _ := strings.Cut(label(t, KeptFilesLabel), " ")
	return KeptFiles{State: FilesState(state), Reason: reason}
}

// SetKeptFiles stores f in t.
func SetKeptFiles(t *api.Task, f KeptFiles) {
	setLabel(t, KeptFilesLabel, strings.TrimSpace(string(f.State)+" "+f.Reason))
}

// AwaitsFiles reports whether t, which may be nil, must not start before it has the files of the last container. The
// status overrides the label, which a leader of an earlier release ignores.
func AwaitsFiles(t *api.Task) bool {
	return t.GetStatus().GetState() <= api.TaskState_READY && KeptFilesOf(t).State == FilesAwaited
}

// DueForFiles reports whether t would start if it had those files. A task that may never start must not take them.
func DueForFiles(t *api.Task) bool {
	prepared := t.GetStatus().GetState() == api.TaskState_READY
	return prepared && t.GetDesiredState() == api.TaskState_RUNNING && AwaitsFiles(t)
}
