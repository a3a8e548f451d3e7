package taskcontainer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/engine/nodelink"
	"skep/internal/sys/backoff"
)

// containerProcess is a command that the engine runs in a container.
type containerProcess struct {
	*streams
	execID string
}

// Exec implements nodelink.Task.
func (c *Container) Exec(ctx context.Context, command *skep.ExecCommand) (nodelink.Process, error) {
	size := command.GetTerminal()
	options := client.ExecCreateOptions{
		Cmd: command.GetArgv(), User: command.GetUser(), TTY: size != nil, DetachKeys: detachKeys,
		AttachStdin: command.GetStdin(), AttachStdout: true, AttachStderr: true,
		ConsoleSize: client.ConsoleSize{Height: uint(size.GetRows()), Width: uint(size.GetColumns())},
	}
	if options.TTY && command.GetTerm() != "" {
		options.Env = []string{"TERM=" + command.GetTerm()}
	}
	created, err := c.Docker.ExecCreate(ctx, c.ID, options)
	if err != nil {
		return nil, err
	}
	connect := func(ctx context.Context) (client.HijackedResponse, error) {
		r, err := c.Docker.ExecAttach(ctx, created.ID, client.ExecAttachOptions{TTY: options.TTY, ConsoleSize: options.ConsoleSize})
		return r.HijackedResponse, err
	}
	ask := func(ctx context.Context) (int, bool, error) {
		s, err := c.Docker.ExecInspect(ctx, created.ID, client.ExecInspectOptions{})
		return s.PID, !s.Running && (s.PID != 0 || s.ExitCode != 0), err
	}
	p := &containerProcess{execID: created.ID}
	if p.streams, err = c.openStreams(ctx, options.TTY, connect, ask); err != nil {
		return nil, err
	}
	if options.TTY {
		p.Resize(size) // engines before version 23 ignore ConsoleSize
	}
	return p, nil
}

func (p *containerProcess) Write(data []byte) (int, error) { return p.conn.Conn.Write(data) }
func (p *containerProcess) CloseWrite() error              { return p.conn.CloseWrite() }

func (p *containerProcess) Resize(size *skep.TerminalSize) {
	if size.GetRows() == 0 || size.GetColumns() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, localengine.InfoTimeout)
	defer cancel()
	options := client.ExecResizeOptions{Height: uint(size.GetRows()), Width: uint(size.GetColumns())}
	_, _ = p.container.Docker.ExecResize(ctx, p.execID, options) // fails if the command has exited
}

// Signal uses the process on the host, because the engine has no API to signal a command.
func (p *containerProcess) Signal(signal syscall.Signal) {
	<-p.located
	if pid := int(p.pid.Load()); pid != 0 {
		_ = syscall.Kill(-pid, signal) // the runtime makes each command a session leader
	}
}

func (p *containerProcess) Wait(stdout, stderr io.Writer) (int, error) {
	return p.copyOutput(stdout, stderr, p.status)
}

// status waits until the engine reports the command's exit status.
func (p *containerProcess) status() (int, error) {
	retry := backoff.Backoff{Initial: 5 * time.Millisecond, Max: exitPoll}
	for {
		state, err := p.container.Docker.ExecInspect(p.ctx, p.execID, client.ExecInspectOptions{})
		switch {
		case err != nil:
			return 0, fmt.Errorf("the command's exit status is unknown: %w", err)
		case state.Running:
		case state.PID == 0 && state.ExitCode == 0:
			return 0, errors.New("its Docker Engine did not start the command: the container may be stopping")
		default:
			p.pid.Store(0)
			return state.ExitCode, nil
		}
		if err := retry.Wait(p.ctx); err != nil {
			return 0, err
		}
	}
}
