package state

import (
	"time"

	"skep/api"
)

// directStopOrdered is the value of DirectStopLabel until swarmd has confirmed the order.
const directStopOrdered = "ordered"

// HasDirectStop reports whether swarmd is to stop the container of t, or has done so. See package directstop.
func HasDirectStop(t *api.Task) bool { return label(t, DirectStopLabel) != "" }

// InDirectStop reports whether t has a direct stop, and has yet to end.
func InDirectStop(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_RUNNING && HasDirectStop(t)
}

// OrderDirectStop sets the mark that [HasDirectStop] reads.
func OrderDirectStop(t *api.Task) { setLabel(t, DirectStopLabel, directStopOrdered) }

// CancelDirectStop leaves the stop of t to its agent.
func CancelDirectStop(t *api.Task) { setLabel(t, DirectStopLabel, "") }

// DirectStopBeganAt returns when swarmd confirmed the direct stop of t, or the zero time.
func DirectStopBeganAt(t *api.Task) time.Time { return parseTime(label(t, DirectStopLabel)) }

// SetDirectStopBegan records the time that [DirectStopBeganAt] reads.
func SetDirectStopBegan(t *api.Task, at time.Time) { setLabel(t, DirectStopLabel, formatTime(at)) }

// DesiredOnAgent returns the desired state that the agent of t is told. It learns of a direct stop only after the exit.
func DesiredOnAgent(t *api.Task) api.TaskState {
	if InDirectStop(t) {
		return api.TaskState_RUNNING
	}
	return DesiredOnNode(t)
}
