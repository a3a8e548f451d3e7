package model

import (
	"cmp"

	"skep/api"
)

// StoppedLabel is the task label that records why the orchestrator stopped the task.
const StoppedLabel = "skep.stopped"

// WhyStopped returns the recorded stop reason, if any.
func WhyStopped(task *api.Task) string { return task.GetAnnotations().GetLabels()[StoppedLabel] }

// EndedByItself reports whether task terminated without being asked to stop.
func EndedByItself(task *api.Task) bool {
	switch task.GetStatus().GetState() {
	case api.TaskState_COMPLETE, api.TaskState_FAILED, api.TaskState_REJECTED:
		return WhyStopped(task) == ""
	}
	return false
}

// TaskCause returns why a task is waiting, disconnected, failed or was stopped, or "" if nothing
// is known.
func TaskCause(task *api.Task) string {
	if Disconnected(task) {
		return DisconnectedText
	}
	return cmp.Or(task.GetStatus().GetErr(), WhyStopped(task))
}

// StopCause returns why a task whose desired state is past COMPLETE has to stop. Tasks that are
// scaled away or belong to a removed service have no recorded reason.
func StopCause(task *api.Task) string { return cmp.Or(WhyStopped(task), "its slot was removed") }
