package state

import (
	"fmt"
	"time"

	"skep/api"
	"skep/internal/sys/timespan"
)

// maxStopDelay limits StopDelayLabel, which keeps the deadlines derived from it within range.
const maxStopDelay = 24 * time.Hour

// StopDelay returns the value of StopDelayLabel, and false if the service has no valid one.
func StopDelay(spec *api.ServiceSpec) (time.Duration, bool) {
	return parseStopDelay(serviceLabel(spec, StopDelayLabel))
}

func parseStopDelay(text string) (time.Duration, bool) {
	if text == "" {
		return 0, false // the usual case, for which parsing would allocate an error
	}
	d, err := timespan.Parse(text)
	if err != nil || d < 0 || d > maxStopDelay {
		return 0, false
	}
	return d, true
}

func checkStopDelay(labels map[string]string) error {
	text, given := labels[StopDelayLabel]
	if _, ok := parseStopDelay(text); given && !ok {
		return fmt.Errorf("label %s is %.80q: must be a duration of at most 24h such as 30s, or 0 for no delay",
			StopDelayLabel, text)
	}
	return nil
}

// Withdrawn reports whether t is running and no longer wanted, but its node is not to be told yet.
func Withdrawn(t *api.Task) bool {
	return t.GetDesiredState() > api.TaskState_COMPLETE && t.GetStatus().GetState() == api.TaskState_RUNNING &&
		label(t, WithdrawnLabel) != ""
}

// WithdrawnAt returns when t was withdrawn.
func WithdrawnAt(t *api.Task) time.Time { return parseTime(label(t, WithdrawnLabel)) }

// SetWithdrawn records that t was withdrawn at the given time.
func SetWithdrawn(t *api.Task, at time.Time) { setLabel(t, WithdrawnLabel, formatTime(at)) }

// SetReleased ends the withdrawal of t, so that its node is told to stop it.
func SetReleased(t *api.Task) { setLabel(t, WithdrawnLabel, "") }

// BlockedBySwarmd reports whether the engine of t must not start it before swarmd has worked on its container.
func BlockedBySwarmd(t *api.Task) bool { return BlockedByHostSettings(t) || AwaitsFiles(t) }

// DesiredOnNode returns the desired state that the node of t is told.
func DesiredOnNode(t *api.Task) api.TaskState {
	if WaitOf(t).EndedByLeader() {
		return max(t.GetDesiredState(), api.TaskState_SHUTDOWN)
	}
	if Withdrawn(t) {
		return api.TaskState_RUNNING
	}
	if t.GetDesiredState() <= api.TaskState_COMPLETE && BlockedBySwarmd(t) {
		return min(t.GetDesiredState(), api.TaskState_READY)
	}
	return t.GetDesiredState()
}
