package stackcmd

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
)

func newStackStopCommand(a *command.App) *cobra.Command {
	return withOperation(a, skep.StackDeploy_STOP, &cobra.Command{
		Use: "stop STACK", Short: "Stop the services of a stack",
		Long: `Stop the services of a stack, each before those that it depends on. The stack keeps
its replica counts, data, logs, history and backups, and runs no scheduled job.
It stays stopped, also after a reboot, until you start or deploy it.`,
	})
}

func newStackStartCommand(a *command.App) *cobra.Command {
	return withOperation(a, skep.StackDeploy_START, &cobra.Command{
		Use: "start STACK", Short: "Start a stopped stack",
		Long: "Start the services of a stack in the order of depends_on. No migration runs.",
	})
}

func newStackRestartCommand(a *command.App) *cobra.Command {
	return withOperation(a, skep.StackDeploy_RESTART, &cobra.Command{
		Use: "restart STACK", Short: "Restart the services of a stack",
		Long: `Replace the tasks of each service in the order of depends_on. Those of a project keep
their files. Stopped services start. No migration runs, and no edited file is
deployed.`,
	})
}

// withOperation makes c hand an operation to the leader, and follow it.
func withOperation(a *command.App, operation skep.StackDeploy_Operation, c *cobra.Command) *cobra.Command {
	var flags deployFlags
	flags.RegisterTimeout(c.Flags())
	if operation != skep.StackDeploy_STOP {
		flags.RegisterStable(c.Flags())
	}
	c.Args = stackArguments(1)
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		services, _ := command.StackServices(c.Context(), control, args[0]) // only for a warning
		return operate(a, c, &skep.OperateStackRequest{Stack: args[0], Operation: operation}, services, flags)
	}
	return withProjectName(c)
}

// operate completes and sends a request that concerns the given services, and follows its operation.
func operate(a *command.App, c *cobra.Command, request *skep.OperateStackRequest, services []*api.Service, flags deployFlags) error {
	nameSubject(a, request.Stack)
	if request.Selected != nil {
		if err := a.Conn.RequireRelease(c.Context()); err != nil {
			return err
		}
	}
	if cmp.Or(request.Operation, request.Selected.GetOperation()) != skep.StackDeploy_STOP {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		servicecmd.WarnOfStaleCopies(c.Context(), a, control, services...)
	}
	w := newDeployWatch(a, request.Stack, flags.WaitFlags)
	w.selected, w.everyday = request.Selected.GetServices(), flags.everyday
	request.Id, request.Options = rand.Text(), flags.options()
	err := w.await(c.Context(), func(ctx context.Context) (output.Step, error) {
		conn, err := a.Conn.Dial()
		if err == nil {
			_, err = skep.NewStackOperationsClient(conn).OperateStack(ctx, request)
		}
		return output.Step{Reached: true}, err
	})
	if err != nil {
		return err
	}
	return w.follow(c.Context(), request.Id, false)
}

// operationWords returns what an operation does and has done, or "" for a deploy.
func operationWords(operation skep.StackDeploy_Operation) (doing, done string) {
	switch operation {
	case skep.StackDeploy_STOP:
		return "Stopping", "stopped"
	case skep.StackDeploy_START:
		return "Starting", "started"
	case skep.StackDeploy_RESTART:
		return "Restarting", "restarted"
	}
	return "", ""
}
