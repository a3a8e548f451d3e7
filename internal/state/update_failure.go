package state

import (
	"regexp"
	"strings"

	"skep/api"
)

// DueToTask precedes the ID of the task that has ended an update. The stored message keeps Docker's words, because
// programs look for them.
const DueToTask = "due to failure or early termination of task "

var dueToTask = regexp.MustCompile(DueToTask + `([\w-]+)`)

// FailedTaskID returns the task that the message of an update blames, or "".
func FailedTaskID(message string) string {
	match := dueToTask.FindStringSubmatch(message)
	if match == nil {
		return ""
	}
	return match[1]
}

// PlainUpdateMessage returns the message of an update for display. It describes t if that is the task which the
// message blames. t may be nil.
func PlainUpdateMessage(message string, t *api.Task) string {
	if t.GetId() != FailedTaskID(message) {
		t = nil
	}
	cause := "because a new task"
	if image, _, _ := strings.Cut(t.GetSpec().GetContainer().GetImage(), "@"); image != "" {
		cause += " with image " + image
	}
	switch t.GetStatus().GetState() {
	case api.TaskState_REJECTED:
		cause += " could not start"
	case api.TaskState_COMPLETE:
		cause += " exited"
	default:
		cause += " failed"
	}
	return dueToTask.ReplaceAllLiteralString(message, cause)
}
