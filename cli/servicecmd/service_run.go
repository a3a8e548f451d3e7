package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/docker/cli/opts"
	"github.com/google/shlex"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/engine/nodelink"
	"skep/internal/jobs/oneoff"
	"skep/internal/sys/escape"
	"skep/model"
)

const (
	// outageBudget is how long "service run" waits for a manager to return.
	outageBudget  = time.Minute
	removeTimeout = 30 * time.Second
)

func newServiceRunCommand(a *command.App) *cobra.Command {
	var (
		env              []string
		entrypoint, user string
		tty              bool
	)
	streams := &skep.TaskStreams{}
	c := &cobra.Command{
		Use:   "run [flags] SERVICE [-- ARG…]",
		Short: "Run a one-off task from a service's spec",
		Long: `Run one task with the image, environment, secrets, volumes and networks of a service,
print its output and remove it. The task gets none of the service's traffic.

The arguments replace a container's command but not its entrypoint, or a process's
whole command line. The exit status is the task's, or 125 if that is unknown or output
was lost. Exact output, -i, -t, --entrypoint and --user need swarmd on the task's node.`,
		Example: `  swarmctl service run web -- ./manage.py migrate
  swarmctl service run db -- pg_dump -h db -Fc shop >shop.dump
  swarmctl service run -i db -- psql -h db shop <fix.sql
  swarmctl service run -it -e DEBUG=1 web -- sh
  swarmctl service run -it --user root --entrypoint sh web`,
		Args: func(c *cobra.Command, args []string) error {
			if before, _ := splitAtDash(c, args); len(before) != 1 {
				return errors.New("expected a service, then -- and a command")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			variables, err := command.ParseAll(env, opts.ValidateEnv)
			if err != nil {
				return command.UsageError(c, err)
			}
			if tty {
				streams.Terminal = requestTerminal(a.Console)
				variables = slices.Insert(variables, 0, "TERM="+cmp.Or(os.Getenv("TERM"), "xterm"))
			}
			request := &skep.CreateHeldJobRequest{Argv: args[1:], Env: variables, Streams: streams, User: user}
			if c.Flags().Changed("entrypoint") {
				if err := SetEntrypoint(request, entrypoint); err != nil {
					return command.UsageError(c, err)
				}
			}
			status, err := RunOneOff(c.Context(), a, args[0], request)
			return CommandResult(c.Context(), a, status, err)
		},
	}
	c.Flags().StringArrayVarP(&env, "env", "e", nil, "Set a variable: `NAME=VALUE`, or NAME to pass your own")
	c.Flags().BoolVarP(&streams.Stdin, "interactive", "i", false, "Pass standard input to the task")
	c.Flags().BoolVarP(&tty, "tty", "t", false, "Run the task on a terminal")
	c.Flags().StringVar(&entrypoint, "entrypoint", "", "Replace the entrypoint with the command line `CMD`, and drop the service's command")
	c.Flags().StringVarP(&user, "user", "u", "", "Run as `USER[:GROUP]` instead of the service's user")
	return c
}

// SetEntrypoint splits the value of --entrypoint into words as a shell does, and applies them to request.
func SetEntrypoint(request *skep.CreateHeldJobRequest, line string) error {
	words, err := shlex.Split(line)
	switch {
	case err != nil:
		return fmt.Errorf("invalid --entrypoint: %w", err)
	case len(words) > 0:
		request.Entrypoint = words
	case len(request.Argv) > 0: // a spec cannot hold an empty entrypoint
		request.Entrypoint, request.Argv = request.Argv, nil
	default:
		return errors.New("an empty --entrypoint needs a command after --")
	}
	return nil
}

// oneOff follows the job of "service run".
type oneOff struct {
	*command.App
	control api.ControlClient
	logs    api.LogsClient
	job     *skep.RunResponse
	// prepared is the task of a held job, once its node has prepared or rejected it.
	prepared *api.Task
	// attached is set once the task of a held job may start. Another job must not be tried then.
	attached bool
	// runsOn is set if the task may have started and does not need swarmctl.
	runsOn bool
}

// errMayStillRun leaves the job for the leader to remove.
var errMayStillRun = errors.New("cannot follow the task, which may still run")

// tryOneOff runs a task and returns its exit status. It reads the task's log only if it cannot attach.
func tryOneOff(ctx context.Context, a *command.App, name string, request *skep.CreateHeldJobRequest) (int, error) {
	control, err := a.Conn.Control()
	if err != nil {
		return 0, err
	}
	service, err := projectServiceFinder(a.Conn, control).Find(ctx, name)
	if err != nil {
		return 0, err
	}
	if err := a.Conn.RequireRelease(ctx); err != nil {
		return 0, err
	}
	request.ServiceId = service.GetId()
	o := &oneOff{App: a, control: control, logs: api.NewLogsClient(a.Conn.GRPC)}
	// After an interruption, a response is still needed to remove the job.
	conn, uninterrupted := command.RetryingConn{ClientConnInterface: a.Conn.GRPC, Notices: a.Err}, context.WithoutCancel(ctx)
	code := 0
	if o.job, err = skep.NewHeldJobsClient(conn).CreateHeldJob(uninterrupted, request); err == nil {
		code, err = o.attach(ctx, request.GetStreams())
		o.remove(ctx, err)
		if !errors.Is(err, errMayStillRun) {
			o.awaitNetworkCleanup(ctx)
		}
		if o.lostNetwork(err) {
			return 0, fmt.Errorf("%w: %s", errLostNetwork, a.Conn.ErrorText(err))
		}
	}
	if !command.IsUnimplemented(err) || o.attached || ctx.Err() != nil {
		return code, err
	}
	reason := status.Convert(err).Message()
	if nodelink.Interactive(request.GetStreams()) {
		return 0, fmt.Errorf("nothing was run, because -i and -t need swarmd to attach to the task: %s", reason)
	}
	if oneoff.Overrides(request) {
		return 0, fmt.Errorf("nothing was run, because --workdir, --entrypoint and --user need swarmd to attach to the task: %s", reason)
	}
	plain := &skep.RunRequest{ServiceId: service.GetId(), Argv: request.GetArgv(), Env: request.GetEnv()}
	if o.job, err = skep.NewOneOffClient(conn).Run(uninterrupted, plain); err != nil {
		return 0, err
	}
	if !output.IsTerminal(a.Out) {
		a.Warn("the output is read from the task's log, which can lose lines and alter binary data: " + reason)
	}
	o.runsOn = true
	code, err = o.followLog(ctx)
	o.remove(ctx, err)
	return code, err
}

// remove removes the job, which stops its task, unless result says that the task is to run on.
func (o *oneOff) remove(ctx context.Context, result error) {
	if errors.Is(result, errMayStillRun) && ctx.Err() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	_, err := o.control.RemoveService(ctx, &api.RemoveServiceRequest{ServiceId: o.job.GetServiceId()})
	if err != nil && status.Code(err) != codes.NotFound {
		o.Warn(fmt.Sprintf("job %s was not removed: %s", o.job.GetName(), o.Conn.ErrorText(err)))
	}
}

// unfollowed returns the error for a task whose state has become unknown.
func (o *oneOff) unfollowed(cause error) error {
	if !o.runsOn {
		return fmt.Errorf("cannot follow the task: %w", cause)
	}
	return fmt.Errorf("%w; see 'swarmctl job ps %s': %w", errMayStillRun, o.job.GetName(), cause)
}

// await returns the task once it has ended or satisfies done.
func (o *oneOff) await(ctx context.Context, done func(*api.Task) bool) (*api.Task, error) {
	reported, lastAnswer := "", time.Now()
	for {
		task, err := o.task(ctx)
		state := task.GetStatus().GetState()
		switch reason := task.GetStatus().GetErr(); {
		case status.Code(err) == codes.Unavailable && time.Since(lastAnswer) < outageBudget:
		case err != nil:
			return nil, o.unfollowed(err)
		case model.Terminal(state) || !model.Wanted(task.GetDesiredState()):
			return task, nil
		case model.Disconnected(task):
			return nil, o.unfollowed(errors.New("its node is down"))
		case done(task):
			return task, nil
		case state == api.TaskState_PENDING && reason != reported:
			reported = reason
			fmt.Fprintln(o.Err, "Waiting for a node:", escape.Line(reason))
		}
		if err == nil {
			lastAnswer = time.Now()
		}
		select {
		case <-time.After(command.PollInterval):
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

// taskExitStatus returns the exit status of a task that has ended, or an error if it did not exit by itself.
func taskExitStatus(task *api.Task) (int, error) {
	state, code := task.GetStatus().GetState(), int(task.GetStatus().GetContainer().GetExitCode())
	if state == api.TaskState_COMPLETE || (state == api.TaskState_FAILED && code > 0) {
		return code, nil
	}
	return 0, notCompleted(task)
}

func notCompleted(task *api.Task) error {
	return fmt.Errorf("the task did not complete: %s", cmp.Or(model.TaskCause(task), "it was stopped"))
}
