package deploy

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
)

// maxDetailed limits the services whose output is quoted at one time.
const maxDetailed = 3

// Details returns [converge.Details] for the service that has failed a deploy, or for those that it awaited at its timeout.
// It adds the output of the suspected services.
func Details(d *skep.StackDeploy, tasksOf func(serviceID string) []*api.Task, read converge.Reader) string {
	limit := maxDetailed
	if d.Unattended != nil { // its message has room only for the end of the text
		limit = 1
	}
	var texts []string
	for _, s := range d.Services {
		if t := taskToExplain(d, s, tasksOf); t != nil {
			texts = append(texts, converge.Details(d.Cause+s.Text, t, read))
		}
		if len(texts) == limit {
			return strings.Join(texts, "")
		}
	}
	for _, s := range d.Services {
		if !s.Suspected || d.Outcome != skep.StackDeploy_FAILED {
			continue
		}
		if t := converge.NewestStarted(tasksOf(s.Id)); t != nil && len(texts) < limit {
			texts = append(texts, "\n"+converge.LastOutput(t, read))
		}
	}
	return strings.Join(texts, "")
}

// LastLines returns the whole lines at the end of a text that fit into a record, or else the start of the last one.
func LastLines(text string) string {
	const limit = 4000
	text = strings.TrimSpace(text)
	for len(text) > limit {
		_, rest, hasMore := strings.Cut(text, "\n")
		if !hasMore {
			return fmt.Sprintf("%.*s", limit, text)
		}
		text = rest
	}
	return text
}

// taskToExplain returns the task of s, or of one of its guests, that may explain the outcome of d. It may be nil.
func taskToExplain(d *skep.StackDeploy, s *skep.DeployedService, tasksOf func(serviceID string) []*api.Task) *api.Task {
	var matters bool
	switch d.Outcome {
	case skep.StackDeploy_FAILED:
		matters = s.Name == d.FailedService
	case skep.StackDeploy_TIMED_OUT:
		matters = !s.Finished
	default:
	}
	if !matters || s.Id == "" {
		return nil
	}
	tasks := tasksOf(s.Id)
	for _, id := range WorkingGuests(s) {
		tasks = append(tasks, slices.DeleteFunc(tasksOf(id), func(t *api.Task) bool { return t.Id != s.FailedTaskId })...)
	}
	return converge.FailedTask(tasks, s.FailedTaskId, s.WrittenAt.AsTime())
}
