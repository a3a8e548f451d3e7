package state

import (
	"strings"

	"skep/api"
)

// StopCode classifies why a manager stopped a task.
type StopCode uint8

// The stop codes. Those about a node or volume use [Stop.Name].
const (
	// NoStopReason means that the task was not stopped, or had exited by itself before.
	NoStopReason StopCode = iota
	StopUpdated
	StopRolledBack
	StopDuplicate
	StopJobPartDone
	StopRebalanced
	StopNodeDrained
	StopNodeDown
	StopNodeWasDown
	StopNodeRemoved
	StopGlobalNodeRemoved
	StopConstraints
	StopGlobalConstraints
	StopPlatform
	StopResources
	StopCannotRun
	StopVolumeDrained
	StopVolumeRemoved
	StopSocketRecreated
	StopSocketRedirected
	StopSocketRestored
	StopSocketTakenOver
	StopRunEnded
	StopCancelled
	StopUpdatePaused
	StopVolumeMoved
	StopDataRestored
	StopEngineRestarted
	StopStackStopped
	StopDeviceReturned
	StopOwnerEnded
	StopRestartedFromOutside
	StopAddressNeeded
	StopFromOutside
	// StopUnrecognized is a reason that another release wrote. Name holds its text. It must be the last code.
	StopUnrecognized
)

// sentence returns the stored text of c, with "%s" in place of the name.
func (c StopCode) sentence() string {
	return [...]string{
		NoStopReason:          "",
		StopUpdated:           "the service was updated",
		StopRolledBack:        "the service was rolled back",
		StopDuplicate:         "another task occupies its slot",
		StopJobPartDone:       "another task completed this part of the job",
		StopRebalanced:        "rebalanced to node %s",
		StopNodeDrained:       "node %s is drained",
		StopNodeDown:          "node %s is down",
		StopNodeWasDown:       "node %s was down",
		StopNodeRemoved:       "node %s was removed",
		StopGlobalNodeRemoved: "its node was removed",
		StopConstraints:       "node %s no longer meets the task's constraints",
		StopGlobalConstraints: "node %s no longer meets the service's constraints",
		StopPlatform:          "node %s no longer has the required platform or runtime",
		StopResources:         "node %s no longer has enough resources",
		StopCannotRun:         "node %s cannot run it",
		StopVolumeDrained:     "volume %s is drained",
		StopVolumeRemoved:     "volume %s was removed",
		StopSocketRecreated:   "swarmd recreated the Docker API socket that the task mounts",
		StopSocketRedirected:  "its Docker socket mount now leads to a manager",
		StopSocketRestored:    "its Docker socket mount no longer leads to a manager",
		StopSocketTakenOver:   "its Docker socket mount led to the previous manager",
		StopRunEnded:          "its run has ended or timed out",
		StopCancelled:         "its node cancelled its start, so it is tried again",
		StopUpdatePaused:      "the update was paused",
		StopVolumeMoved:       "volume %s is being moved",
		StopDataRestored:      "%s is being restored",
		StopEngineRestarted:   "its machine or Docker Engine was shut down or restarted",
		StopStackStopped:      "its stack was stopped",
		StopDeviceReturned:    "%s was missing and has returned",
		StopOwnerEnded:        "the task of %s whose network it used has ended",

		StopRestartedFromOutside: "Docker was told to restart its container",
		StopFromOutside:          "Docker was told to stop its container",
		StopAddressNeeded:        "it had the static address of %s",

		StopUnrecognized: "%s",
	}[c]
}

// StopManner says how a stop departed from the service's rules.
type StopManner uint8

// The manners of a stop.
const (
	// Orderly means that the stop followed the rules.
	Orderly StopManner = iota
	// Forced means that a forced drain ignored the service's limits.
	Forced
	// AtDeadline means that a drain ran out of time.
	AtDeadline
	// Unprepared means that the replacement could not be prepared while the task was running.
	Unprepared
	// StoppedFirst means that a start-first update had no room for both tasks. It must be the last manner.
	StoppedFirst
)

func (m StopManner) suffix() string {
	return [...]string{
		Orderly:      "",
		Forced:       "; stopped by force",
		AtDeadline:   "; stopped at the deadline",
		Unprepared:   "; stopped before its replacement could be prepared",
		StoppedFirst: "; stopped first because no node can run an additional task",
	}[m]
}

// Stop is the reason why a manager stopped a task. The zero value is no reason.
type Stop struct {
	Code StopCode
	// Name names the node or volume, as it was called at the time.
	Name   string
	Manner StopManner
}

// IsZero reports whether s gives no reason.
func (s Stop) IsZero() bool { return s.Code == NoStopReason }

// ByUpdate reports whether an update or a rollback stopped the task.
func (s Stop) ByUpdate() bool { return s.Code == StopUpdated || s.Code == StopRolledBack }

// String returns the sentence that is stored and shown to users.
func (s Stop) String() string {
	return strings.Replace(s.Code.sentence(), "%s", s.Name, 1) + s.Manner.suffix()
}

// SetStopped tells t to shut down and records the reason. A zero reason keeps the one recorded before.
func SetStopped(t *api.Task, reason Stop) {
	t.DesiredState = api.TaskState_SHUTDOWN
	dropExpiredMove(t)
	if !reason.IsZero() {
		setLabel(t, StoppedLabel, reason.String())
	}
}

// StopText returns the recorded stop reason of t for display, or "".
func StopText(t *api.Task) string { return label(t, StoppedLabel) }

// HasStopReason reports whether a manager stopped t before it exited.
func HasStopReason(t *api.Task) bool { return StopText(t) != "" }

// StopOf returns the recorded stop reason of t.
func StopOf(t *api.Task) Stop {
	text := StopText(t)
	if text == "" {
		return Stop{}
	}
	manner := Orderly
	for m := Forced; m <= StoppedFirst; m++ {
		if rest, found := strings.CutSuffix(text, m.suffix()); found {
			text, manner = rest, m
			break
		}
	}
	for code := StopUpdated; code < StopUnrecognized; code++ {
		if name, ok := match(code.sentence(), text); ok {
			return Stop{Code: code, Name: name, Manner: manner}
		}
	}
	return Stop{Code: StopUnrecognized, Name: text, Manner: manner}
}

// match reports whether text is an instance of sentence, and returns what stands in place of its "%s".
func match(sentence, text string) (name string, ok bool) {
	before, after, named := strings.Cut(sentence, "%s")
	if !named {
		return "", text == sentence
	}
	rest, starts := strings.CutPrefix(text, before)
	name, ends := strings.CutSuffix(rest, after)
	return name, starts && ends
}

// StoppedForData reports whether t was stopped so that its data could be moved or restored.
func StoppedForData(t *api.Task) bool {
	code := StopOf(t).Code
	return code == StopVolumeMoved || code == StopDataRestored
}
