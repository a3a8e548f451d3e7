package state

import "skep/api"

// A stop-first update stages a replacement: the new task has desired state READY, so its node prepares it
// while the old task still runs.

const (
	outgoingStopFirst = "stop-first"
	// expiredMove is the move that releases up to 0.13.0 have stored on the old task. [Moving] ignores it.
	expiredMove = "1970-01-01T00:00:00Z staged"
)

// StagedFor returns the ID of the task that was running when t was staged to replace it, or "".
func StagedFor(t *api.Task) string { return label(t, StagedForLabel) }

// Stage makes next the staged replacement of old.
func Stage(old, next *api.Task) {
	next.DesiredState = api.TaskState_READY
	setLabel(next, StagedForLabel, old.GetId())
	setLabel(old, OutgoingLabel, outgoingStopFirst)
}

// StopsFirst reports whether t has a staged replacement, or had one when it was stopped.
func StopsFirst(t *api.Task) bool { return label(t, OutgoingLabel) == outgoingStopFirst }

func dropExpiredMove(t *api.Task) {
	if label(t, MoveLabel) == expiredMove {
		setLabel(t, MoveLabel, "")
	}
}
