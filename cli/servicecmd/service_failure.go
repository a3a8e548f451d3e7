package servicecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/converge"
	"skep/internal/service/logstream"
	"skep/internal/stack/deploy"
	"skep/internal/sys/escape"
)

// failureBudget limits the time spent on explaining a failure: the task's node may be down.
const failureBudget = 15 * time.Second

// failureDetails returns the lines to add to the failure of a service: the error and the last output of the task
// that caused it. Without a task's ID, that is the last to fail since a time.
func failureDetails(ctx context.Context, a *command.App, failure, serviceID, taskID string, since time.Time) string {
	control, err := a.Conn.Control()
	if err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	tasks, _ := command.TasksOfServices(ctx, control, &api.Service{Id: serviceID}) // the failure matters more than its details
	return converge.Details(failure, converge.FailedTask(tasks, taskID, since), taskReader(ctx, a, control))
}

// DeployFailureDetails is failureDetails for a deploy. The leader has stored them if it has undone the deploy.
func DeployFailureDetails(ctx context.Context, a *command.App, d *skep.StackDeploy) string {
	control, err := a.Conn.Control()
	if err != nil || d.Text != "" {
		return d.Text
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	return deploy.Details(d, func(id string) []*api.Task {
		tasks, _ := command.TasksOfServices(ctx, control, &api.Service{Id: id})
		return tasks
	}, taskReader(ctx, a, control))
}

// printLogsOfFailure prints the last log lines of a failed task, if there is one and it has run.
func printLogsOfFailure(ctx context.Context, a *command.App, control api.ControlClient, taskID string) {
	if taskID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, failureBudget)
	defer cancel()
	t, err := taskFinder(control).Get(ctx, taskID)
	if err == nil && t.GetStatus().GetState() != api.TaskState_REJECTED {
		fmt.Fprintf(a.Out, "\n%s\n", escape.Lines(converge.LastOutput(t, taskReader(ctx, a, control))))
	}
}

func taskReader(ctx context.Context, a *command.App, control api.ControlClient) converge.Reader {
	return converge.Reader{
		Logs: func(taskID string, lines int, until time.Time) (string, error) {
			var logs bytes.Buffer
			captured := &command.App{Console: &output.Console{Out: &logs, Err: &logs}, Conn: a.Conn}
			flags := LogFlags{Tail: TailValue(lines), Until: until, Raw: true}
			err := PrintLogs(logstream.HideCredentials(ctx), captured, control, &api.LogSelector{TaskIds: []string{taskID}}, flags)
			if err != nil {
				err = errors.New(a.Conn.ErrorText(err))
			}
			return escape.WithoutSequences(logs.String()), err
		},
		CheckOutput: func(taskID string) string {
			insight, err := a.Conn.Insight()
			if err != nil {
				return ""
			}
			e, _ := insight.ExplainTask(ctx, &skep.ExplainTaskRequest{TaskId: taskID})
			return e.GetCheckOutput()
		},
	}
}
