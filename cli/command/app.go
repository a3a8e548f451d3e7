package command

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"skep/cli/output"
)

// App is one run of swarmctl. Commands are built from it, and share its parts.
type App struct {
	*output.Console
	Conn   *Connection
	Poller Poller
	// NewRoot returns the tree of all commands, so that one command can run another.
	NewRoot func(*App) *cobra.Command
}

// NewApp returns an App that uses streams and conn. It sends the connection's notices to standard error.
func NewApp(streams output.Streams, conn *Connection) *App {
	conn.Notices = streams.Err
	return &App{Console: &output.Console{Streams: streams}, Conn: conn, Poller: Poller{Conn: conn, Progress: streams.Err}}
}

// PrintError prints err to standard error, in the words of [Connection.ErrorText].
func (a *App) PrintError(err error) { fmt.Fprintln(a.Err, "Error:", a.Conn.ErrorText(err)) }

// RunCommand runs another command of swarmctl over the open connection.
func (a *App) RunCommand(ctx context.Context, args ...string) error {
	target := a.Conn.Flags
	quiet := NewApp(output.Streams{In: a.In, Out: io.Discard, Err: a.Err}, a.Conn)
	quiet.NewRoot = a.NewRoot
	root := a.NewRoot(quiet)
	a.Conn.Flags = target // declaring the flags has reset them
	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}
