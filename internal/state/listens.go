package state

import (
	"strings"
	"time"

	"skep/api"
)

// DefaultStartPeriod is how long a project's task may take to become healthy, or to listen, unless its files say otherwise.
const DefaultStartPeriod = 5 * time.Minute

// AwaitingPort begins the status message of a task that runs, but stays STARTING because it does not listen yet.
const AwaitingPort = "waiting for it to listen on "

// AwaitsPort reports whether t has that status.
func AwaitsPort(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_STARTING && strings.HasPrefix(t.GetStatus().GetMessage(), AwaitingPort)
}

// Listens reports whether t, or an earlier task of its service, was seen to listen on the service's port.
func Listens(t *api.Task) bool { return label(t, ListensLabel) != "" }

// SetListens sets the mark that [Listens] reads.
func SetListens(t *api.Task) { setLabel(t, ListensLabel, "true") }
