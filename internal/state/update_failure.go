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

const (
	because     = "because "
	becauseTask = because + "task "
)

// DueToLateTask returns the reason for which an update ends because a task is late. what follows the task's ID.
func DueToLateTask(taskID, what string) string { return becauseTask + taskID + " " + what }

// BlamesLateTask reports whether an update has ended with [DueToLateTask] for a task.
func BlamesLateTask(status *api.UpdateStatus, taskID string) bool {
	return strings.Contains(status.GetMessage(), DueToLateTask(taskID, ""))
}

// DueToProblem returns the reason for which an update ends without a failed task.
func DueToProblem(problem string) string { return because + problem }

// ProblemOfUpdate returns the problem of an update that has ended with [DueToProblem].
func ProblemOfUpdate(status *api.UpdateStatus) (problem string, found bool) {
	_, problem, found = strings.Cut(status.GetMessage(), " "+because)
	if !found || strings.HasPrefix(because+problem, becauseTask) {
		return "", false
	}
	return problem, true
}
