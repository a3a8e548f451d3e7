package model

import "skep/api"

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
