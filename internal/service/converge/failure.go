package converge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

// FailedTask returns the task with the ID that a status has named. Without one, it returns the last that has failed
// since a time, or else the first that was not ready in time. It returns nil if there is none.
func FailedTask(tasks []*api.Task, id string, since time.Time) *api.Task {
	var failed, late *api.Task
	for _, t := range slices.SortedFunc(slices.Values(tasks), model.ByCreation) {
		recent := !model.StateChangedAt(t).Before(since)
		switch {
		case t.Id == id:
			return t
		case recent && model.EndedByItself(t) && t.GetStatus().GetErr() != "":
			failed = t
		case NeverReady(t) && (model.Wanted(t.DesiredState) || !t.GetMeta().GetCreatedAt().AsTime().Before(since)):
			late = cmp.Or(late, t)
		}
	}
	return cmp.Or(failed, late)
}

// NeverReady reports whether t is still starting, or was to replace another task and was stopped before it was ready.
func NeverReady(t *api.Task) bool {
	if t.GetStatus().GetState() == api.TaskState_SHUTDOWN {
		return state.Replaces(t) != "" && t.Status.GetContainer().GetContainerId() != "" && model.RanAt(t).IsZero()
	}
	return t.GetStatus().GetState() == api.TaskState_STARTING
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
		text += fmt.Sprintf("\nLast output of the health check of %s:\n  | %s", describe.TaskName(t), escape.Line(escape.WithoutSequences(output)))
	}
	if output != "" && model.EndedByItself(t) || state.Unhealthy(t) {
		text += "\nA swarm replaces an unhealthy task. If it needs longer to start, set a longer healthcheck.start_period " +
			"(--health-start-period), which also applies to a check that the image defines."
	}
	return text + "\n" + LastOutput(t, read)
}
