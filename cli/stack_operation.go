package cli

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
)

func newStackStopCommand(a *app) *cobra.Command {
	return withOperation(a, skep.StackDeploy_STOP, &cobra.Command{
		Use: "stop STACK", Short: "Stop the services of a stack",
		Long: `Stop the services of a stack, each before those that it depends on. The stack keeps
its replica counts, data, logs, history and backups, and runs no scheduled job.
It stays stopped, also after a reboot, until you start or deploy it.`,
	})
}

func newStackStartCommand(a *app) *cobra.Command {
	return withOperation(a, skep.StackDeploy_START, &cobra.Command{
		Use: "start STACK", Short: "Start a stopped stack",
		Long: "Start the services of a stack in the order of depends_on. No migration runs.",
	})
}

func newStackRestartCommand(a *app) *cobra.Command {
	return withOperation(a, skep.StackDeploy_RESTART, &cobra.Command{
		Use: "restart STACK", Short: "Restart the services of a stack",
		Long: `Replace the tasks of each service in the order of depends_on. Those of a project keep
their files. Stopped services start. No migration runs, and no edited file is
deployed.`,
	})
}

// withOperation makes c hand an operation to the leader, and follow it.
func withOperation(a *app, operation skep.StackDeploy_Operation, c *cobra.Command) *cobra.Command {
	var flags deployFlags
	flags.registerTimeout(c.Flags())
	if operation != skep.StackDeploy_STOP {
		flags.registerStable(c.Flags())
	}
	c.Args = stackArguments(1)
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		services, _ := stackServices(c.Context(), control, args[0]) // only for a warning
		return a.operate(c, &skep.OperateStackRequest{Stack: args[0], Operation: operation}, services, flags)
	}
	return withProjectName(c)
}

// operate completes and sends a request that concerns the given services, and follows its operation.
func (a *app) operate(c *cobra.Command, request *skep.OperateStackRequest, services []*api.Service, flags deployFlags) error {
	a.nameSubject(request.Stack)
	if request.Selected != nil {
		if err := a.conn.requireRelease(c.Context()); err != nil {
			return err
		}
	}
	if cmp.Or(request.Operation, request.Selected.GetOperation()) != skep.StackDeploy_STOP {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		a.warnOfStaleCopies(c.Context(), control, services...)
	}
	w := a.newDeployWatch(request.Stack, flags.waitFlags)
	w.selected, w.everyday = request.Selected.GetServices(), flags.everyday
	request.Id, request.Options = rand.Text(), flags.options()
	err := w.await(c.Context(), func(ctx context.Context) (step, error) {
		conn, err := a.conn.dial()
		if err == nil {
			_, err = skep.NewStackOperationsClient(conn).OperateStack(ctx, request)
		}
		return step{reached: true}, err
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
