package converge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

const (
	// shownLines is how many lines of a task's output are quoted. A stack trace must leave room for its message.
	shownLines = 30
	// readLines is how many are read, because they may repeat, or follow the signal that stopped the task.
	readLines = 100
)

// Reader fetches what a task has left on its node.
type Reader struct {
	// Logs returns the last lines of its output, escaped for a terminal and without credentials. It leaves out
	// those after until, unless that is zero.
	Logs func(taskID string, lines int, until time.Time) (string, error)
	// CheckOutput returns the last output of its health check if that has failed, or "".
	CheckOutput func(taskID string) string
}

// NewestStarted returns the newest task that has got as far as its start, or nil.
func NewestStarted(tasks []*api.Task) *api.Task {
	for _, t := range slices.Backward(slices.SortedFunc(slices.Values(tasks), model.ByCreation)) {
		if reached := t.GetStatus().GetState(); reached >= api.TaskState_STARTING && reached != api.TaskState_REJECTED {
			return t
		}
	}
	return nil
}

// LastOutput quotes the end of a task's output, or says why there is none.
func LastOutput(t *api.Task, read Reader) string {
	output, err := OutputBeforeStop(t, read)
	switch quoted := Quote(t, output, map[string]bool{}); {
	case quoted != "":
		return quoted
	case err != nil:
		return "The logs of " + describe.TaskName(t) + " are unavailable: " + err.Error()
	}
	return "Task " + describe.TaskName(t) + " wrote no logs."
}

// OutputBeforeStop leaves out how a refused task has reacted to its stop, which would hide why it was refused.
func OutputBeforeStop(t *api.Task, read Reader) (string, error) {
	if w := state.WaitOf(t); w.Refused {
		if output, _ := read.Logs(t.Id, readLines, w.Deadline); output != "" {
			return output, nil
		}
	}
	return read.Logs(t.Id, readLines, time.Time{})
}

// Quote returns a title and the last lines of the output of t that are not in shown, and adds them to shown. It returns ""
// if there are none. A repeated line stands where it came last, so that the last stack trace keeps its order.
func Quote(t *api.Task, output string, shown map[string]bool) string {
	lines, counts := strings.Split(output, "\n"), map[string]int{}
	for _, line := range lines {
		counts[line]++
	}
	var quoted []string
	for _, line := range slices.Backward(lines) {
		if shown[line] || strings.TrimSpace(line) == "" {
			continue
		}
		shown[line] = true
		if counts[line] > 1 {
			line += fmt.Sprintf(" (%d times)", counts[line])
		}
		quoted = append(quoted, line)
	}
	if len(quoted) == 0 {
		return ""
	}
	quoted = append(quoted[:min(len(quoted), shownLines)], "Last log lines of "+describe.TaskName(t)+":")
	slices.Reverse(quoted)
	return strings.Join(quoted, "\n  | ")
}
