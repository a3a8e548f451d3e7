package state

import (
	"strings"

	"skep/api"
)

// An engine cancels what it is doing for a task whenever the task is updated, as when its desired state goes
// from READY to RUNNING, and means to try again. Docker 29 does not recognize the cancellation if containerd
// reports it, and ends the task instead.
//
// The text of the error cannot show who cancelled. So the replacement is marked as a retry, and its own
// error counts whatever it says.

// NeverStartedError is the error that the leader stores for a task whose container was dead before its start. An engine
// that shuts down begins to remove its containers. It later reports such a task as finished, with status 0.
const NeverStartedError = "never started: its Docker Engine was stopped while the container was waiting"

// Cancelled reports whether t ended before it ran because its node cancelled the work on it. That is no
// failure, and t is replaced whatever the restart policy.
func Cancelled(t *api.Task) bool {
	status := t.GetStatus()
	neverRan := status.GetState() == api.TaskState_REJECTED ||
		status.GetState() == api.TaskState_FAILED && strings.HasPrefix(status.GetErr(), "starting container failed")
	workWasCancelled := neverRan && strings.Contains(status.GetErr(), "context canceled")
	switch {
	case !workWasCancelled && status.GetErr() != NeverStartedError:
		return false
	case t.GetDesiredState() > api.TaskState_COMPLETE: // an older manager may have given it up long ago
		return StopOf(t).Code == StopCancelled
	}
	_, oneOff := t.GetServiceAnnotations().GetLabels()[OneOffLabel] // its client follows only the first task
	return !IsRetry(t) && !oneOff
}

// IsRetry reports whether t replaces a cancelled task, and has not been updated since.
func IsRetry(t *api.Task) bool { return label(t, RetryLabel) != "" }

// SetRetry sets or clears the mark that [IsRetry] reads.
func SetRetry(t *api.Task, retry bool) {
	value := ""
	if retry {
		value = "true"
	}
	setLabel(t, RetryLabel, value)
}
