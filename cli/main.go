package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"skep/cli/accesscmd"
	"skep/cli/clustercmd"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/monitorcmd"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/cli/stackcmd"
	"skep/internal/sys/version"
)

// Main runs swarmctl with args, which exclude the program name, and returns the exit status.
// Cancelling ctx interrupts the command.
func Main(ctx context.Context, args []string, streams output.Streams) int {
	conn := &command.Connection{}
	defer conn.Release()
	return run(ctx, command.NewApp(streams, conn), args)
}

func run(ctx context.Context, a *command.App, args []string) int {
	a.Conn.DialContext, a.NewRoot = ctx, newRootCommand
	root := newRootCommand(a)
	command.AcceptDays(root)
	root.SetArgs(stackcmd.ExpandProjectFlags(root, args))
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		addCompletion(a, root)
		root.SetArgs(append([]string{args[0]}, stackcmd.ExpandProjectFlags(root, args[1:])...))
	}
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	err := root.ExecuteContext(ctx)
	if ctx.Err() != nil && err != nil {
		if _, ok := errors.AsType[*command.StatusError](err); !ok {
			err = command.Exitf(command.ExitInterrupted, "interrupted")
		}
	}
	if err != nil && err.Error() != "" { // an empty error only sets the exit status
		a.PrintError(err)
	}
	return command.ExitStatus(err)
}

func newRootCommand(a *command.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "swarmctl",
		Short: "Control a swarm",
		Long:  "swarmctl runs Compose projects on your servers. Use it like 'docker compose'.",
		Example: `  swarmctl cluster init root@m1.example.com
  swarmctl up
  swarmctl status`,
		Version:       version.String(),
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          command.RejectUnknownCommand,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if a.Format != "table" && a.Format != "json" {
				return fmt.Errorf("unknown output %q: choose table or json", a.Format)
			}
			if f := a.Conn.Flags; f.Socket != "" && (len(f.Servers) > 0 || f.Context != "") {
				a.Warn("--socket overrides --server and --context")
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	flags := root.PersistentFlags()
	flags.StringVarP(&a.Conn.Flags.Socket, "socket", "s", "", "Path of the node's control `SOCKET` (env SWARM_SOCKET)")
	flags.StringSliceVarP(&a.Conn.Flags.Servers, "server", "H", nil,
		"`URL` of a server: ssh://[USER@]HOST[:PORT][/SOCKET] or tcp://HOST:PORT (env SWARM_HOST)")
	flags.StringVar(&a.Conn.Flags.Context, "context", "", "`NAME` of the context to use (env SWARM_CONTEXT)")
	flags.StringVarP(&a.Format, "output", "o", "table", "Output `FORMAT`: table or json")
	flags.BoolVarP(&a.NoResolve, "no-resolve", "n", false, "Do not map IDs to names")
	addCommands(root, a)
	customizeHelp(root)
	groupCommands(root)
	command.AddUsageHints(root)
	return root
}

func addCommands(root *cobra.Command, a *command.App) {
	root.AddCommand(
		stackcmd.NewUpCommand(a), stackcmd.NewPlanCommand(a), stackcmd.NewRollbackCommand(a),
		stackcmd.NewStopCommand(a), stackcmd.NewStartCommand(a), stackcmd.NewRestartCommand(a),
		stackcmd.NewStatusCommand(a, "status", "Show problems, services, sites, the last deploy and backup"),
		stackcmd.NewStatusCommand(a, "ps", "The same as status"),
		stackcmd.NewProjectLogsCommand(a), stackcmd.NewExecCommand(a), stackcmd.NewCopyCommand(a), stackcmd.NewRunCommand(a),
		stackcmd.NewStackCommand(a), stackcmd.NewImageCommand(a), stackcmd.NewProxyCommand(a),
	)
	root.AddCommand(
		servicecmd.NewServiceCommand(a), servicecmd.NewJobCommand(a), servicecmd.NewTaskCommand(a),
		servicecmd.NewNetworkCommand(a), servicecmd.NewSecretCommand(a), servicecmd.NewConfigCommand(a),
	)
	root.AddCommand(datacmd.NewVolumeCommand(a), datacmd.NewBackupCommand(a))
	root.AddCommand(clustercmd.NewNodeCommand(a), clustercmd.NewClusterCommand(a), clustercmd.NewTakeoverCommand(a))
	root.AddCommand(
		accesscmd.NewContextCommand(a), accesscmd.NewUserCommand(a), accesscmd.NewWhoAmICommand(a),
		accesscmd.NewAuditCommand(a), accesscmd.NewRegistryCommand(a),
	)
	root.AddCommand(
		monitorcmd.NewEventsCommand(a), monitorcmd.NewStatsCommand(a), monitorcmd.NewNotifyCommand(a), monitorcmd.NewUICommand(a),
	)
	root.AddCommand(command.NewRelayCommand(a), &cobra.Command{
		Use: "version", Short: "Print the version", Args: command.Arguments(0, 0),
		Run: func(*cobra.Command, []string) { fmt.Fprintln(a.Out, "swarmctl skep", version.String()) },
	})
}
