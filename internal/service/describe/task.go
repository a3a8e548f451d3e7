package describe

import (
	"fmt"
	"iter"
	"slices"

	"github.com/docker/go-units"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
)

// YetToStart reports whether a task is meant to run and has not started.
func YetToStart(t *api.Task) bool {
	return model.Wanted(t.DesiredState) && t.GetStatus().GetState() < api.TaskState_RUNNING
}

// EarlierFailurePrefix starts each text of [EarlierFailures].
const EarlierFailurePrefix = "last attempt failed: "

// EarlierFailures returns, by task ID, why the predecessor failed of each task that has yet to start.
// Without it, a slot in a crash loop looks healthy: its current task only waits for the restart delay.
func EarlierFailures(tasks iter.Seq[*api.Task]) map[string]string {
	failures, previous := map[string]string{}, map[string]*api.Task{}
	for _, t := range slices.SortedFunc(tasks, model.ByCreation) {
		slot := TaskName(t)
		last := previous[slot]
		if cause := state.ErrorOf(last); YetToStart(t) && model.EndedByItself(last) && cause != "" {
			failures[t.Id] = EarlierFailurePrefix + cause
		}
		previous[slot] = t
	}
	return failures
}

// CPU formats the processor usage of a task: "12.5%".
func CPU(t *skep.TaskStats) string { return fmt.Sprintf("%.1f%%", t.GetCpuPercent()) }

// Memory formats the memory usage of a task, with its limit if it has one: "12MiB / 64MiB".
func Memory(t *skep.TaskStats) string {
	text := units.BytesSize(float64(t.GetMemoryBytes()))
	if limit := t.GetMemoryLimitBytes(); limit > 0 {
		text += " / " + units.BytesSize(float64(limit))
	}
	return text
}
