package servicecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/engine/nodelink"
)

const (
	// ExitNoStatus is the exit status of exec and run if the command's is unknown. Docker uses it too.
	ExitNoStatus = 125
	// interruptGrace is how long a command may take to exit after SIGINT or SIGTERM.
	interruptGrace = 10 * time.Second
)

func newServiceExecCommand(a *command.App) *cobra.Command {
	command := &skep.ExecCommand{}
	var tty bool
	c := &cobra.Command{
		Use:   "exec [flags] SERVICE[.SLOT] -- COMMAND [ARG…]",
		Short: "Run a command in a running task",
		Long: `Run a command in a running task, on any node that runs swarmd.

SLOT is a replica's number, a node's hostname or a task ID. The default is the first
running task. The exit status is the command's, or 125 if that is unknown.`,
		Example: `  swarmctl service exec -it web -- sh
  swarmctl service exec db -- pg_dump -Fc shop >shop.dump
  swarmctl service exec -i db.1 -- psql shop <fix.sql`,
		Args: func(c *cobra.Command, args []string) error {
			if before, after := splitAtDash(c, args); len(before) != 1 || len(after) == 0 {
				return errors.New("expected a service, then -- and a command")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			command.Argv = args[1:]
			if tty {
				command.Terminal, command.Term = requestTerminal(a.Console), os.Getenv("TERM")
			}
			status, err := Exec(c.Context(), a, args[0], command)
			return CommandResult(c.Context(), a, status, err)
		},
	}
	c.Flags().BoolVarP(&command.Stdin, "interactive", "i", false, "Pass standard input to the command")
	c.Flags().BoolVarP(&tty, "tty", "t", false, "Run the command on a terminal")
	c.Flags().StringVarP(&command.User, "user", "u", "", "Run as `USER[:GROUP]` instead of the task's user")
	return c
}

// CommandResult turns the outcome of a remote command into swarmctl's own.
func CommandResult(ctx context.Context, a *command.App, status int, err error) error {
	if missing, isMissing := errors.AsType[*missingProgramError](err); isMissing {
		return command.Exitf(missing.status, "%s", a.Conn.ErrorText(err))
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return command.Exitf(command.ExitInterrupted, "interrupted")
	case err != nil:
		return command.Exitf(ExitNoStatus, "%s", a.Conn.ErrorText(err))
	case status < 0 || status > 255: // the shell would see only the low byte, which may be 0
		return command.Exitf(ExitNoStatus, "the command exited with status %d", status)
	case status != 0:
		return command.Exitf(status, "")
	}
	return nil
}

// tunnelTo resolves SERVICE[.SLOT] or a task ID.
func tunnelTo(ctx context.Context, c *command.Connection, arg string) (skep.TunnelClient, *skep.TaskSelector, error) {
	control, err := c.Control()
	if err != nil {
		return nil, nil, err
	}
	name, instance, _ := strings.Cut(arg, ".")
	service, err := projectServiceFinder(c, control).Find(ctx, name)
	selector := &skep.TaskSelector{ServiceId: service.GetId(), Instance: instance}
	if command.ExitStatus(err) == command.ExitNotFound {
		if task, notTask := taskFinder(control).Get(ctx, arg); notTask == nil {
			selector, err = &skep.TaskSelector{ServiceId: task.GetServiceId(), Instance: task.GetId()}, nil
		}
	}
	return skep.NewTunnelClient(c.GRPC), selector, err
}

// Exec runs a command and returns its exit status.
func Exec(interrupted context.Context, a *command.App, target string, command *skep.ExecCommand) (int, error) {
	client, selector, err := tunnelTo(interrupted, a.Conn, target)
	if err != nil {
		return 0, err
	}
	if control, err := a.Conn.Control(); err == nil {
		service, _ := control.GetService(interrupted, &api.GetServiceRequest{ServiceId: selector.ServiceId}) // only for the warning
		WarnOfStaleCopies(interrupted, a, control, service.GetService())
	}
	// SIGHUP is left out: it ends swarmctl, and the node then sends it to the command.
	signals := make(chan os.Signal, 8)
	signal.Notify(signals,
		syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH)
	defer signal.Stop(signals)
	// Once the command runs, an interruption is passed to it instead of ending the session.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(interrupted))
	defer cancel(nil)
	detach := context.AfterFunc(interrupted, func() { cancel(nil) })
	session, err := nodelink.Exec(ctx, client, &skep.ExecRequest{Task: selector, Command: command})
	detach()
	if err != nil {
		return 0, err
	}
	console, stdout := *a.Console, &outputHead{Writer: a.Out}
	console.Out = stdout
	finished, restore := connectStreams(&console, session, command.GetStdin(), command.GetTerminal() != nil, cancel)
	defer restore()
	// This must not depend on the loop below, which blocks while the connection is stalled.
	defer context.AfterFunc(interrupted, func() { time.AfterFunc(interruptGrace, func() { cancel(nil) }) })()
	for {
		select {
		case end := <-finished:
			if end.err == nil {
				return end.status, findMissingProgram(command.GetArgv()[0], end.status, string(stdout.head))
			}
			if ctx.Err() != nil {
				return 0, context.Cause(ctx)
			}
			return 0, fmt.Errorf("the command's exit status is unknown: %w", end.err)
		case received := <-signals:
			forwardSignal(a, session, received.(syscall.Signal))
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
}

// commandEnd is the exit status of a remote command, or the reason why it is unknown.
type commandEnd struct {
	status int
	err    error
}

// connectStreams connects the standard streams to a session, and calls fail if the input cannot be read.
// The caller must call restore, which takes the terminal out of raw mode.
func connectStreams(c *output.Console,
	session *nodelink.Session, stdin, tty bool, fail func(error),
) (_ <-chan commandEnd, restore func()) {
	restore = func() {}
	if in, ok := c.In.(*os.File); ok && stdin && tty {
		if before, err := term.MakeRaw(int(in.Fd())); err == nil {
			restore = func() { _ = term.Restore(int(in.Fd()), before) }
		}
	}
	// Nothing can interrupt a read or write of the standard streams, so no one waits for these goroutines.
	if stdin {
		go func() {
			if err := session.Feed(c.In); err != nil {
				fail(fmt.Errorf("read standard input: %w", err))
			}
		}()
	}
	finished := make(chan commandEnd, 1)
	go func() {
		status, err := session.Wait(c.Out, c.Err)
		finished <- commandEnd{status: status, err: err}
	}()
	return finished, restore
}

// requestTerminal returns the terminal for --tty.
func requestTerminal(c *output.Console) *skep.TerminalSize {
	if !output.IsTerminal(c.Out) {
		c.Warn("--tty changes line endings and mixes in standard error; omit it to redirect the output")
	}
	return TerminalSize(c)
}

func forwardSignal(a *command.App, session *nodelink.Session, received syscall.Signal) {
	in := &skep.TunnelInput{Input: &skep.TunnelInput_Signal{Signal: unix.SignalName(received)}}
	if received == syscall.SIGWINCH {
		in.Input = &skep.TunnelInput_Resize{Resize: TerminalSize(a.Console)}
	}
	session.Send(in)
}

// TerminalSize returns the size of the user's terminal, or zeros without one.
func TerminalSize(c *output.Console) *skep.TerminalSize {
	out, _ := c.Out.(*os.File)
	in, _ := c.In.(*os.File)
	for _, f := range []*os.File{out, in} {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil {
			return &skep.TerminalSize{Rows: uint32(rows), Columns: uint32(columns)}
		}
	}
	return &skep.TerminalSize{}
}
