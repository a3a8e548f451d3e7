package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/grpc"

	"skep/internal/sys/version"
)

// Streams are the files a command reads and writes.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// app is one run of swarmctl: its streams, global flags and connection.
type app struct {
	Streams
	socket    string
	format    string
	noResolve bool
	conn      grpc.ClientConnInterface
	close     func()
	path      string // of the socket that conn is for
}

// Main runs swarmctl with args, which exclude the program name, and returns the exit status.
// Cancelling ctx interrupts the command.
func Main(ctx context.Context, args []string, streams Streams) int {
	a := &app{Streams: streams, close: func() {}}
	defer func() { a.close() }()
	return a.run(ctx, args)
}

func (a *app) run(ctx context.Context, args []string) int {
	root := a.root()
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	err := root.ExecuteContext(ctx)
	if ctx.Err() != nil && err != nil {
		var exit *exitError
		if !errors.As(err, &exit) {
			err = exitf(ExitInterrupted, "interrupted")
		}
	}
	if err != nil && err.Error() != "" { // an empty error only sets the exit status
		fmt.Fprintln(a.Err, "Error:", a.text(err))
	}
	return ExitStatus(err)
}

func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "swarmctl",
		Short: "Control a swarm",
		Long: `swarmctl controls a swarm through a node's control socket.

It uses the first of: --socket, $SWARM_SOCKET, .skep/swarmd.sock in the working
directory (if you own it), and /var/run/swarmd.sock.

` + exitHelp,
		Example: `  swarmctl service create web --image nginx --replicas 3
  swarmctl service create hello --process ./hello -p 8080 -- --greeting hi
  swarmctl service ls
  swarmctl task ls -o json`,
		Version:       version.String(),
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          rejectUnknownCommand,
		PersistentPreRunE: func(*cobra.Command, []string) error {
			if a.format != "table" && a.format != "json" {
				return fmt.Errorf("unknown output %q: choose table or json", a.format)
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	flags := root.PersistentFlags()
	flags.StringVarP(&a.socket, "socket", "s", "", "Path of the node's control `SOCKET` (env SWARM_SOCKET)")
	flags.StringVarP(&a.format, "output", "o", "table", "Output `FORMAT`: table or json")
	flags.BoolVarP(&a.noResolve, "no-resolve", "n", false, "Do not map IDs to names")
	root.AddCommand(a.service(), a.stack(), a.job(), a.task(), a.node(), a.cluster(), a.network(), a.secret(), a.config(), a.volume(), a.takeover(), a.events(),
		&cobra.Command{
			Use: "version", Short: "Print the version", Args: arguments(0, 0),
			Run: func(*cobra.Command, []string) { fmt.Fprintln(a.Out, "swarmctl skep", version.String()) },
		})
	root.AddCommand(a.ui())
	addUsageHints(root)
	return root
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}
