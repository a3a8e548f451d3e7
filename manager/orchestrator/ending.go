package orchestrator

import (
	"time"

	"skep/api"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

// endKind names how a task ended.
type endKind uint8

const (
	notEnded endKind = iota

	// The task was interrupted. One that a manager stopped may still be shutting down.
	endCancelled       // its node cancelled its start
	endStoppedForData  // its data is being moved or restored
	endStackStopped    // its stack was stopped
	endStoppedByUpdate // an update or a rollback replaced it
	endLostWithNode    // its node went down, restarted or was removed
	endOutOfRoom       // its node no longer has the resources that it reserved
	endEvicted         // a manager stopped it for another reason, such as a drain

	// The task was shut down or orphaned with no recorded reason, as in a scale-down.
	endShutDown

	// The task ended by itself.
	endRejected         // its node could not prepare it
	endFailed           // it could not start, or exited with an error
	endRoutine          // it is a worker that exited with status 0 by design, and is restarted
	endQuit             // it exited with status 0, but was meant to keep running
	endFinishedInOutage // it exited with status 0, possibly because its machine shut down
	endFinished         // it exited with status 0, as the service expects
)

// ending says how a task ended, and what that counts as.
type ending struct {
	kind endKind
	// attempt: the task ended by itself. That uses up a restart attempt, and its replacement waits for the restart delay.
	attempt bool
	// failure: the spec is at fault. Within the monitor period, that counts against an update.
	failure bool
	// proof: the spec works, even if the task was never seen running. Only endFinished and endRoutine also redeem a failed update.
	proof bool
	// interrupted: the cause lies outside the task, so an update waits for its replacement.
	interrupted bool
	// alwaysReplaced: the task is replaced whatever the restart policy.
	alwaysReplaced bool
}

// crash reports whether the end counts towards a crash loop.
func (e ending) crash() bool { return e.attempt && e.kind != endRoutine }

// Crashed reports whether t, a task of svc, has failed by itself, and not in an outage of its node.
func Crashed(svc *api.Service, t *api.Task) bool {
	return endingOf(svc, t).crash() && !endedInOutage(t)
}

// endingOf is the table that classifies how a task ended. The first row that matches decides. A recorded stop reason
// precedes the reported state, because a program that is stopped may exit with any status.
//
// t may be nil. svc matters only for an exit with status 0.
func endingOf(svc *api.Service, t *api.Task) ending {
	if state.Cancelled(t) {
		return ending{kind: endCancelled, interrupted: true, alwaysReplaced: true}
	}
	switch state.StopOf(t).Code {
	case state.NoStopReason:
	case state.StopVolumeMoved, state.StopDataRestored:
		return ending{kind: endStoppedForData, interrupted: true, alwaysReplaced: true}
	case state.StopStackStopped:
		return ending{kind: endStackStopped, interrupted: true, alwaysReplaced: true}
	case state.StopDeviceReturned, state.StopOwnerEnded, state.StopRestartedFromOutside: // a one-off task must not run twice
		return ending{kind: endEvicted, interrupted: true, alwaysReplaced: !state.IsOneOff(svc.GetSpec())}
	case state.StopFromOutside: // its replacement waits until the hold is over; see package fencing
		return ending{kind: endEvicted, interrupted: true, alwaysReplaced: true}
	case state.StopUpdated, state.StopRolledBack:
		return ending{kind: endStoppedByUpdate, interrupted: true}
	case state.StopNodeDown, state.StopNodeWasDown, state.StopNodeRemoved, state.StopGlobalNodeRemoved, state.StopEngineRestarted:
		return ending{kind: endLostWithNode, interrupted: true}
	case state.StopResources:
		return ending{kind: endOutOfRoom, interrupted: true}
	default:
		return ending{kind: endEvicted, interrupted: true}
	}
	switch reported := t.GetStatus().GetState(); {
	case !ended(t):
		return ending{kind: notEnded}
	case reported == api.TaskState_REJECTED:
		return ending{kind: endRejected, attempt: true, failure: true}
	case reported == api.TaskState_FAILED:
		return ending{kind: endFailed, attempt: true, failure: true}
	case reported != api.TaskState_COMPLETE:
		return ending{kind: endShutDown}
	case state.RoutineExit(t):
		return ending{kind: endRoutine, attempt: true, proof: true}
	case !exitedAsExpected(svc, t):
		return ending{kind: endQuit, attempt: true, failure: true}
	case endedInOutage(t):
		return ending{kind: endFinishedInOutage, attempt: true, proof: true}
	}
	return ending{kind: endFinished, attempt: true, proof: true}
}

// The functions below ignore the stop reason, so they also hold for a task that a manager has stopped.

// completed reports whether t exited with status 0.
func completed(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_COMPLETE }

// exited reports whether the node of t tried to run it, and it ended with or without an error.
func exited(t *api.Task) bool {
	return completed(t) || t.GetStatus().GetState() == api.TaskState_FAILED
}

// ranToCompletion reports whether t exited with status 0 in a service that does not restart such tasks.
func ranToCompletion(svc *api.Service, t *api.Task) bool {
	policy := svc.GetSpec().GetTask().GetRestart()
	restartsAlways := policy == nil || policy.GetCondition() == api.RestartPolicy_ANY
	return completed(t) && (model.Job(svc.GetSpec()) || !restartsAlways)
}

// exitedAsExpected reports whether t ran to completion, rather than being stopped by its health check.
func exitedAsExpected(svc *api.Service, t *api.Task) bool {
	return ranToCompletion(svc, t) && !neverHealthy(svc, t)
}

// neverHealthy reports whether t was to replace another task of a server, and was not seen to run. That also covers
// a health check that only the image defines.
func neverHealthy(svc *api.Service, t *api.Task) bool {
	return converge.Serves(svc.GetSpec()) && state.Replaces(t) != "" && !seenRunning(t)
}

// reportWindow is how long a node that returned may take to report the tasks that exited while it
// was down.
const reportWindow = 30 * time.Second

// endedInOutage reports whether t ended while its node was down, as in a reboot. Its slot then records a stop reason,
// which makes the ending endLostWithNode: a service that exits with status 0 when its machine shuts down must start
// again even under on-failure.
func endedInOutage(t *api.Task) bool {
	if !ended(t) || state.WaitOf(t).EndedByLeader() {
		return false
	}
	// An exit long before the return is a later one, on a clock that was set back.
	sinceReturn := model.StateChangedAt(t).Sub(state.ReconnectedAt(t))
	return markedDisconnected(t) || sinceReturn.Abs() < reportWindow
}
