package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/service/logstream"
	"skep/internal/stack/deploy"
	"skep/internal/sys/escape"
)

// failureBudget limits the time spent on explaining a failure: the task's node may be down.
const failureBudget = 15 * time.Second

// failureDetails returns the lines to add to the failure of a service: the error and the last output of the task
// that caused it. Without a task's ID, that is the last to fail since a time.
func (a *app) failureDetails(ctx context.Context, failure, serviceID, taskID string, since time.Time) string {
	control, err := a.conn.control()
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	tasks, _ := tasksOfServices(ctx, control, &api.Service{Id: serviceID}) // the failure matters more than its details
	return converge.Details(failure, converge.FailedTask(tasks, taskID, since), a.taskReader(ctx, control))
}

// deployDetails is failureDetails for a deploy. The leader has stored them if it has undone the deploy.
func (a *app) deployDetails(ctx context.Context, d *skep.StackDeploy) string {
	control, err := a.conn.control()
	if err != nil || d.Text != "" {
		return d.Text
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	return deploy.Details(d, func(id string) []*api.Task {
		tasks, _ := tasksOfServices(ctx, control, &api.Service{Id: id})
		return tasks
	}, a.taskReader(ctx, control))
}

// printLogsOfFailure prints the last log lines of a failed task, if there is one and it has run.
func (a *app) printLogsOfFailure(ctx context.Context, control api.ControlClient, taskID string) {
	if taskID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	t, err := taskFinder(control).get(ctx, taskID)
	if err == nil && t.GetStatus().GetState() != api.TaskState_REJECTED {
		fmt.Fprintf(a.Out, "\n%s\n", escape.Lines(converge.LastOutput(t, a.taskReader(ctx, control))))
	}
}

func (a *app) taskReader(ctx context.Context, control api.ControlClient) converge.Reader {
	return converge.Reader{
		Logs: func(taskID string, lines int, until time.Time) (string, error) {
			var output bytes.Buffer
			captured := app{console: &console{Out: &output, Err: &output}, conn: a.conn}
			flags := logFlags{tail: tailValue(lines), until: until, raw: true}
			err := captured.logs(logstream.HideCredentials(ctx), control, &api.LogSelector{TaskIds: []string{taskID}}, flags)
			if err != nil {
				err = errors.New(a.conn.errorText(err))
			}
			return escape.WithoutSequences(output.String()), err
		},
		CheckOutput: func(taskID string) string {
			insight, err := a.conn.insight()
			if err != nil {
				return ""
			}
			e, _ := insight.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID})
			return e.GetCheckOutput()
		},
	}
}
