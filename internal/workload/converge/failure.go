package converge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/observe/describe"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/model"
)

// LogLines is how many lines of a failed task's output an error shows.
const LogLines = 10

// Reader fetches what a task has left on its node.
type Reader struct {
	// Logs returns the last [LogLines] lines of its output, escaped for a terminal.
	Logs func(taskID string) (string, error)
	// CheckOutput returns the last output of the health check that killed it, or "".
	CheckOutput func(taskID string) string
}

// FailedTask returns the task with the ID that a status has named. Without one, it returns the last that has
// failed since a time. It returns nil if there is none.
func FailedTask(tasks []*api.Task, id string, since time.Time) *api.Task {
	tasks = slices.DeleteFunc(slices.Clone(tasks), func(t *api.Task) bool {
		if id != "" {
			return t.Id != id
		}
		return !model.EndedByItself(t) || t.GetStatus().GetErr() == "" || model.StateChangedAt(t).Before(since)
	})
	if len(tasks) == 0 {
		return nil
	}
	return slices.MaxFunc(tasks, model.ByCreation)
}

// Details returns the lines to add to the text of a failure: the error of t, unless the text has it, and its
// last output. Each begins with a newline. t may be nil.
func Details(failure string, t *api.Task, read Reader) string {
	if t == nil {
		return ""
	}
	var text string
	if cause := state.ErrorOf(t); !strings.Contains(failure, cause) {
		text += fmt.Sprintf("\nTask %s: %s", describe.TaskName(t), escape.Line(cause))
	}
	if t.GetStatus().GetState() == api.TaskState_REJECTED {
		if advice := LoginAdvice(t.GetSpec().GetContainer().GetImage(), state.ErrorOf(t)); advice != "" {
			text += "\n" + advice
		}
		return text
	}
	output := read.CheckOutput(t.Id)
	if output != "" {
		text += fmt.Sprintf("\nLast output of the health check that killed %s:\n  | %s", describe.TaskName(t), escape.Line(output))
	}
	if output != "" || state.Unhealthy(t) {
		text += "\nA swarm replaces an unhealthy task. If it needs longer to start, set a longer healthcheck.start_period " +
			"(--health-start-period), which also applies to a check that the image defines."
	}
	return text + "\n" + LastOutput(t, read)
}

// LastOutput quotes the end of a task's output, or says why there is none.
func LastOutput(t *api.Task, read Reader) string {
	switch output, err := read.Logs(t.Id); {
	case output != "":
		const indent = "\n  | "
		return "Last log lines of " + describe.TaskName(t) + ":" + indent + strings.ReplaceAll(strings.TrimSuffix(output, "\n"), "\n", indent)
	case err != nil:
		return "The logs of " + describe.TaskName(t) + " are unavailable: " + err.Error()
	}
	return "Task " + describe.TaskName(t) + " wrote no logs."
}
