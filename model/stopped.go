package model

import (
	"cmp"

	"skep/api"
	"skep/internal/state"
)

// EndedByItself reports whether task terminated without being asked to stop. A task whose start its node
// cancelled did not.
func EndedByItself(task *api.Task) bool {
	switch task.GetStatus().GetState() {
	case api.TaskState_COMPLETE, api.TaskState_FAILED, api.TaskState_REJECTED:
		return !state.HasStopReason(task) && !state.Cancelled(task)
	}
	return false
}

// TaskCause returns why a task is waiting, disconnected, failed or was stopped, or "" if nothing
// is known.
func TaskCause(task *api.Task) string {
	if Disconnected(task) {
		return DisconnectedText
	}
	if state.Cancelled(task) {
		return state.Stop{Code: state.StopCancelled}.String()
	}
	return cmp.Or(state.ErrorOf(task), state.StopText(task))
}

// StopCause returns why a task whose desired state is past COMPLETE has to stop. Tasks that are
// scaled away or belong to a removed service have no recorded reason.
func StopCause(task *api.Task) string { return cmp.Or(state.StopText(task), "its slot was removed") }
