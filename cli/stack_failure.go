package cli

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/internal/observe/describe"
	"skep/model"
)

const (
	failureLogLines = 10
	// failureBudget limits the time spent on explaining a failure: the task's node may be down.
	failureBudget = 15 * time.Second
)

// serviceFailure is the error of one service of a stack.
type serviceFailure struct {
	service *stackService
	error
}

// explain returns the failure with the error and the last log lines of the task that caused it.
func (d *stackDeployment) explain(ctx context.Context, f *serviceFailure) error {
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	text, control := d.conn.errorText(f.error), d.request.control
	tasks, _ := tasksOfServices(ctx, control, f.service.written) // the failure matters more than its details
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool {
		if id := f.service.status.GetFailedTaskId(); id != "" {
			return t.Id != id
		}
		return !model.EndedByItself(t) || t.GetStatus().GetErr() == "" ||
			model.StateChangedAt(t).Before(f.service.written.GetMeta().GetUpdatedAt().AsTime())
	})
	if len(tasks) == 0 {
		return exitf(ExitStatus(f.error), "%s", text)
	}
	t := slices.MaxFunc(tasks, model.ByCreation)
	if cause := t.GetStatus().GetErr(); !strings.Contains(f.Error(), cause) {
		text += fmt.Sprintf("\nTask %s: %s", describe.TaskName(t), cause)
	}
	if t.GetStatus().GetState() != api.TaskState_REJECTED {
		text += "\n" + d.lastLogLines(ctx, control, t)
	}
	return exitf(ExitStatus(f.error), "%s", text)
}

func (a *app) lastLogLines(ctx context.Context, control api.ControlClient, t *api.Task) string {
	var output bytes.Buffer
	captured := app{console: &console{Streams: Streams{Out: &output, Err: &output}}, conn: a.conn}
	err := captured.logs(ctx, control, &api.LogSelector{TaskIds: []string{t.Id}}, logFlags{tail: failureLogLines, raw: true})
	switch {
	case output.Len() > 0:
		return "Last log lines of " + describe.TaskName(t) + ":\n  | " + strings.ReplaceAll(strings.TrimSuffix(output.String(), "\n"), "\n", "\n  | ")
	case err != nil:
		return "The logs of " + describe.TaskName(t) + " are unavailable: " + a.conn.errorText(err)
	}
	return "Task " + describe.TaskName(t) + " wrote no logs."
}
