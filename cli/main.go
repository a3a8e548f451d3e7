package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"skep/internal/sys/version"
)

// Streams are the files a command reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// app is one run of swarmctl. Commands are built from it, and share its parts.
type app struct {
	*console
	conn   *connection
	poller poller
	// newRoot returns the tree of all commands, so that one command can run another.
	newRoot func(*app) *cobra.Command
}

func newApp(streams Streams, conn *connection) *app {
	conn.notices = streams.Err
	return &app{console: &console{Streams: streams}, conn: conn, poller: poller{conn: conn, progress: streams.Err}}
}

// Main runs swarmctl with args, which exclude the program name, and returns the exit status.
// Cancelling ctx interrupts the command.
func Main(ctx context.Context, args []string, streams Streams) int {
	conn := &connection{}
	defer conn.release()
	return newApp(streams, conn).run(ctx, args)
}

func (a *app) run(ctx context.Context, args []string) int {
	a.conn.command, a.newRoot = ctx, newRootCommand
	root := newRootCommand(a)
	acceptDays(root)
	root.SetArgs(expandProjectFlags(root, args))
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		a.addCompletion(root)
		root.SetArgs(append([]string{args[0]}, expandProjectFlags(root, args[1:])...))
	}
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	err := root.ExecuteContext(ctx)
	if ctx.Err() != nil && err != nil {
		if _, ok := errors.AsType[*exitError](err); !ok {
			err = exitf(ExitInterrupted, "interrupted")
		}
	}
	if err != nil && err.Error() != "" { // an empty error only sets the exit status
		a.printError(err)
	}
	return ExitStatus(err)
}

func (a *app) printError(err error) { fmt.Fprintln(a.Err, "Error:", a.conn.errorText(err)) }

func newRootCommand(a *app) *cobra.Command {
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
		Args:          rejectUnknownCommand,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if a.format != "table" && a.format != "json" {
				return fmt.Errorf("unknown output %q: choose table or json", a.format)
			}
			if f := a.conn.flags; f.socket != "" && (len(f.servers) > 0 || f.context != "") {
				a.warn("--socket overrides --server and --context")
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	flags := root.PersistentFlags()
	flags.StringVarP(&a.conn.flags.socket, "socket", "s", "", "Path of the node's control `SOCKET` (env SWARM_SOCKET)")
	flags.StringSliceVarP(&a.conn.flags.servers, "server", "H", nil,
		"`URL` of a server: ssh://[USER@]HOST[:PORT][/SOCKET] or tcp://HOST:PORT (env SWARM_HOST)")
	flags.StringVar(&a.conn.flags.context, "context", "", "`NAME` of the context to use (env SWARM_CONTEXT)")
	flags.StringVarP(&a.format, "output", "o", "table", "Output `FORMAT`: table or json")
	flags.BoolVarP(&a.noResolve, "no-resolve", "n", false, "Do not map IDs to names")
	root.AddCommand(newServiceCommand(a), newStackCommand(a), newJobCommand(a), newTaskCommand(a), newNodeCommand(a),
		newClusterCommand(a), newNetworkCommand(a), newSecretCommand(a), newConfigCommand(a), newVolumeCommand(a),
		newBackupCommand(a), newTakeoverCommand(a), newEventsCommand(a), newStatsCommand(a),
		&cobra.Command{
			Use: "version", Short: "Print the version", Args: arguments(0, 0),
			Run: func(*cobra.Command, []string) { fmt.Fprintln(a.Out, "swarmctl skep", version.String()) },
		})
	root.AddCommand(newContextCommand(a), newRelayCommand(a), newUserCommand(a), newWhoAmICommand(a), newAuditCommand(a))
	root.AddCommand(newNotifyCommand(a), newRegistryCommand(a), newImageCommand(a), newUICommand(a), newProxyCommand(a))
	root.AddCommand(newUpCommand(a), newPlanCommand(a), newRollbackCommand(a), newStopCommand(a), newStartCommand(a), newRestartCommand(a))
	root.AddCommand(newStatusCommand(a, "status", "Show problems, services, sites, the last deploy and backup"),
		newStatusCommand(a, "ps", "The same as status"), newProjectLogsCommand(a), newExecCommand(a), newRunCommand(a))
	customizeHelp(root)
	groupCommands(root)
	addUsageHints(root)
	return root
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
