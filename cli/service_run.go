package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/docker/cli/opts"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/observe/logstream"
	"skep/internal/text/escape"
	"skep/model"
)

const (
	// outageBudget is how long "service run" waits for a manager to return.
	outageBudget  = time.Minute
	removeTimeout = 30 * time.Second
)

func newServiceRunCommand(a *app) *cobra.Command {
	var env []string
	c := &cobra.Command{
		Use:   "run [flags] SERVICE [-- ARG…]",
		Short: "Run a one-off task from a service's spec",
		Long: `Run one task with the image, environment, secrets, volumes and networks of a service,
print its output and remove it. The task gets none of the service's traffic.

The arguments replace a container's command but not its entrypoint, or a process's
whole command line. The exit status is the task's, or 125 if that is unknown.`,
		Example: "  swarmctl service run web -- ./manage.py migrate\n  swarmctl service run -e DRY_RUN=1 web -- ./cleanup",
		Args: func(c *cobra.Command, args []string) error {
			if before, _ := splitAtDash(c, args); len(before) != 1 {
				return errors.New("expected a service, then -- and a command")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			variables, err := parseAll(env, opts.ValidateEnv)
			if err != nil {
				return usageError(c, err)
			}
			status, err := a.runOneOff(c.Context(), args[0], &skep.RunRequest{Argv: args[1:], Env: variables})
			return a.commandResult(c.Context(), status, err)
		},
	}
	c.Flags().StringArrayVarP(&env, "env", "e", nil, "Set a variable: `NAME=VALUE`, or NAME to pass your own")
	return c
}

// oneOff follows the job of "service run".
type oneOff struct {
	*console
	control api.ControlClient
	logs    api.LogsClient
	job     *skep.RunResponse

	cursor *logstream.Cursor
	// last is the time of the last line printed.
	last *timestamppb.Timestamp
}

// runOneOff runs a task and returns its exit status.
func (a *app) runOneOff(ctx context.Context, name string, request *skep.RunRequest) (int, error) {
	control, err := a.conn.control()
	if err != nil {
		return 0, err
	}
	service, err := serviceFinder(control).find(ctx, name)
	if err != nil {
		return 0, err
	}
	request.ServiceId = service.GetId()
	// After an interruption, the response is still needed to remove the job.
	job, err := skep.NewOneOffClient(retryingConn{a.conn.grpc, a.Err}).Run(context.WithoutCancel(ctx), request)
	if err != nil {
		return 0, err
	}
	o := &oneOff{console: a.console, control: control, logs: api.NewLogsClient(a.conn.grpc), job: job}
	o.cursor = logstream.NewCursor(&api.LogSubscriptionOptions{}, time.Now())
	task, err := o.follow(ctx)
	if err != nil && ctx.Err() == nil {
		return 0, fmt.Errorf("cannot follow the task, which may still run; see 'swarmctl job ps %s': %w", job.GetName(), err)
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
		defer cancel()
		_, err := control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: job.GetServiceId()})
		if err != nil && status.Code(err) != codes.NotFound {
			a.warn(fmt.Sprintf("job %s was not removed: %s", job.GetName(), a.conn.errorText(err)))
		}
	}()
	if err != nil {
		return 0, err
	}
	return o.result(ctx, task)
}

// follow prints the task's output as it comes, and returns the task once it has ended.
func (o *oneOff) follow(ctx context.Context) (*api.Task, error) {
	var reader sync.WaitGroup
	defer reader.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reading, reported, lastAnswer := false, "", time.Now()
	for {
		task, err := o.task(ctx)
		state := task.GetStatus().GetState()
		switch reason := task.GetStatus().GetErr(); {
		case status.Code(err) == codes.Unavailable && time.Since(lastAnswer) < outageBudget:
		case err != nil:
			return nil, err
		case model.Terminal(state) || !model.Wanted(task.GetDesiredState()):
			return task, nil
		case model.Disconnected(task):
			return nil, errors.New("its node is down")
		case state == api.TaskState_RUNNING && !reading:
			reading = true
			reader.Go(func() { _ = o.print(ctx, task, true) }) // result prints whatever this misses
		case state == api.TaskState_PENDING && reason != reported:
			reported = reason
			fmt.Fprintln(o.Err, "Waiting for a node:", escape.Line(reason))
		}
		if err == nil {
			lastAnswer = time.Now()
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// task returns the job's task, or nil if it has none yet.
func (o *oneOff) task(ctx context.Context) (*api.Task, error) {
	id := o.job.GetServiceId()
	filters := &api.ListTasksRequest_Filters{ServiceIds: []string{id}}
	r, err := o.control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	if len(r.GetTasks()) > 0 {
		return slices.MinFunc(r.GetTasks(), model.ByCreation), nil
	}
	if err == nil { // fails if someone has removed the job
		_, err = o.control.GetService(ctx, &api.GetServiceRequest{ServiceId: id})
	}
	return nil, err
}

// print prints the output that has not been printed yet.
func (o *oneOff) print(ctx context.Context, task *api.Task, follow bool) error {
	options := &api.LogSubscriptionOptions{Follow: follow}
	if o.last != nil {
		o.cursor.Resume()
		options.Since = timestamppb.New(o.last.AsTime().Add(-time.Second)) // the cursor drops the overlap
	}
	request := &api.SubscribeLogsRequest{Selector: &api.LogSelector{TaskIds: []string{task.GetId()}}, Options: options}
	return logstream.Read(ctx, o.logs, request, func(batch []*api.LogMessage) error {
		for _, m := range o.cursor.Filter(batch) {
			out := o.Out
			if m.GetStream() == api.LogStream_LOG_STREAM_STDERR {
				out = o.Err
			}
			if _, err := out.Write(m.GetData()); err != nil {
				return err
			}
			o.last = m.GetTimestamp()
		}
		return nil
	})
}

// result prints the rest of a task's output and returns its exit status. Engines never end a followed
// log, so only a second request shows that the output is complete.
func (o *oneOff) result(ctx context.Context, task *api.Task) (int, error) {
	state, code := task.GetStatus().GetState(), int(task.GetStatus().GetContainer().GetExitCode())
	exited := state == api.TaskState_COMPLETE || (state == api.TaskState_FAILED && code > 0)
	if !exited {
		return 0, fmt.Errorf("the task did not complete: %s", cmp.Or(model.TaskCause(task), "it was stopped"))
	}
	if err := o.print(ctx, task, false); err != nil {
		return 0, fmt.Errorf("the task exited with status %d, but its output may be incomplete: %w", code, err)
	}
	return code, nil
}
