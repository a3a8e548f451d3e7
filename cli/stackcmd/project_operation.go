package stackcmd

import (
	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
)

// NewStopCommand returns "swarmctl stop", which acts on a Compose project.
func NewStopCommand(a *command.App) *cobra.Command {
	return withProjectOperation(a, skep.StackDeploy_STOP, &cobra.Command{
		Use: "stop [SERVICE…]", Short: "Stop the project, or some services",
		Long: "Stop services until you start or deploy them. They keep their data, logs and history.",
	})
}

// NewStartCommand returns "swarmctl start", which acts on a Compose project.
func NewStartCommand(a *command.App) *cobra.Command {
	return withProjectOperation(a, skep.StackDeploy_START, &cobra.Command{
		Use: "start [SERVICE…]", Short: "Start what is stopped",
		Long: "Start the project, or some services and their dependencies. No migration runs.",
	})
}

// NewRestartCommand returns "swarmctl restart", which acts on a Compose project.
func NewRestartCommand(a *command.App) *cobra.Command {
	return withProjectOperation(a, skep.StackDeploy_RESTART, &cobra.Command{
		Use: "restart [SERVICE…]", Short: "Restart the project, or some services",
		Long: "Stop and start services. Their containers keep their files. No migration runs, and no\nedited file is deployed.",
	})
}

func withProjectOperation(a *command.App, operation skep.StackDeploy_Operation, c *cobra.Command) *cobra.Command {
	var project ProjectFlags
	var flags deployFlags
	flags.registerEveryday(c.Flags())
	project.register(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		stack, services, err := ProjectServices(c.Context(), a, project, args...)
		if err != nil {
			return err
		}
		selection := &skep.ServicesOperation{Operation: operation}
		if len(args) == 0 {
			declared, err := project.servicesInNamedFiles(c.Context(), stack, services)
			if err != nil {
				return err
			}
			services, selection.FromFiles = declared, len(declared) < len(services)
		}
		request := &skep.OperateStackRequest{Stack: stack, Operation: operation}
		if len(args) > 0 || selection.FromFiles {
			for _, s := range services {
				selection.Services = append(selection.Services, command.ServiceName(s))
			}
			request = &skep.OperateStackRequest{Stack: stack, Selected: selection}
		}
		if operation == skep.StackDeploy_RESTART {
			a.Note("restart keeps the deployed images and variables; 'swarmctl up' applies changes to .env and the other files")
		}
		return operate(a, c, request, services, flags)
	}
	return c
}

// NewRollbackCommand returns "swarmctl rollback", which acts on a Compose project.
func NewRollbackCommand(a *command.App) *cobra.Command {
	var project ProjectFlags
	c := newRollbackOf(a, &project)
	c.Use, c.Short, c.Args = "rollback", "Go back to an earlier revision", command.Arguments(0, 0)
	c.Example = "  swarmctl rollback\n  swarmctl rollback --to 3 --yes\n  swarmctl rollback --with-data --except ./photos"
	project.register(c)
	rollBack := c.RunE
	c.RunE = func(c *cobra.Command, _ []string) error {
		stack, err := project.stack(c.Context())
		if err != nil {
			return err
		}
		return rollBack(c, []string{stack})
	}
	return c
}
