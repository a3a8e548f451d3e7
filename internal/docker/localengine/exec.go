package localengine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/sys/backoff"
	"skep/internal/tunnel"
)

const (
	// detachKeys replaces Ctrl-P Ctrl-Q, which shells and editors use. The engine always has a sequence.
	detachKeys = "ctrl-^,ctrl-@,ctrl-_,ctrl-@,ctrl-^,ctrl-@"
	// exitPoll is how often a command is checked for its exit.
	exitPoll = 200 * time.Millisecond
	// startTimeout is how long the engine may take to start a command.
	startTimeout = time.Minute
)

// containerProcess is a command that the engine runs in a container.
type containerProcess struct {
	container *taskContainer
	execID    string
	terminal  bool
	stream    client.HijackedResponse
	output    *readAhead

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	helpers sync.WaitGroup
	// located is closed once pid is set. It is 0 if the command has exited or cannot be seen.
	located, exited chan struct{}
	pid             atomic.Int64
}

// Exec implements tunnel.Task.
func (c *taskContainer) Exec(ctx context.Context, command *skep.ExecCommand) (tunnel.Process, error) {
	size := command.GetTerminal()
	options := client.ExecCreateOptions{
		Cmd: command.GetArgv(), User: command.GetUser(), TTY: size != nil, DetachKeys: detachKeys,
		AttachStdin: command.GetStdin(), AttachStdout: true, AttachStderr: true,
		ConsoleSize: client.ConsoleSize{Height: uint(size.GetRows()), Width: uint(size.GetColumns())},
	}
	if options.TTY && command.GetTerm() != "" {
		options.Env = []string{"TERM=" + command.GetTerm()}
	}
	created, err := c.docker.ExecCreate(ctx, c.id, options)
	if err != nil {
		return nil, err
	}
	// The command may start although the caller has left, and must then be found and stopped.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	timeout := time.AfterFunc(infoTimeout, cancel)
	attach := client.ExecAttachOptions{TTY: options.TTY, ConsoleSize: options.ConsoleSize}
	attached, err := c.docker.ExecAttach(ctx, created.ID, attach)
	timeout.Stop()
	if err != nil {
		cancel()
		return nil, err
	}
	p := &containerProcess{
		container: c, execID: created.ID, terminal: options.TTY, stream: attached.HijackedResponse,
		ctx: ctx, cancel: cancel, located: make(chan struct{}), exited: make(chan struct{}),
	}
	p.output = newReadAhead()
	p.helpers.Go(p.watch)
	p.helpers.Go(func() { p.output.fill(ctx, p.stream.Reader, p.exited) })
	if options.TTY {
		p.Resize(size) // engines before version 23 ignore ConsoleSize
	}
	return p, nil
}

// inspectUntil polls the engine until the state of the command satisfies done.
func (p *containerProcess) inspectUntil(
	ctx context.Context, done func(client.ExecInspectResult) bool,
) (client.ExecInspectResult, error) {
	retry := backoff.Backoff{Initial: 5 * time.Millisecond, Max: exitPoll}
	for {
		state, err := p.container.docker.ExecInspect(ctx, p.execID, client.ExecInspectOptions{})
		if err != nil || done(state) {
			return state, err
		}
		if err := retry.Wait(ctx); err != nil {
			return state, err
		}
	}
}

// watch follows the command's process on the host. The engine has no API to signal it, and reports
// its exit only after it has given up on unread output.
func (p *containerProcess) watch() {
	defer close(p.exited)
	defer p.pid.Store(0)
	ctx, cancel := context.WithTimeout(p.ctx, startTimeout)
	defer cancel()
	state, _ := p.inspectUntil(ctx, func(s client.ExecInspectResult) bool { return s.PID != 0 || s.ExitCode != 0 })
	if state.Running && state.PID != 0 {
		pid, _ := p.container.localPID(state.PID)
		p.pid.Store(int64(pid))
	}
	close(p.located)
	for pid := int(p.pid.Load()); pid != 0 && !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH); {
		select {
		case <-time.After(exitPoll):
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *containerProcess) Write(data []byte) (int, error) { return p.stream.Conn.Write(data) }
func (p *containerProcess) CloseWrite() error              { return p.stream.CloseWrite() }
func (p *containerProcess) Exited() <-chan struct{}        { return p.exited }

func (p *containerProcess) Resize(size *skep.TerminalSize) {
	if size.GetRows() == 0 || size.GetColumns() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(p.ctx, infoTimeout)
	defer cancel()
	options := client.ExecResizeOptions{Height: uint(size.GetRows()), Width: uint(size.GetColumns())}
	_, _ = p.container.docker.ExecResize(ctx, p.execID, options) // fails if the command has exited
}

func (p *containerProcess) Signal(signal syscall.Signal) {
	<-p.located
	if pid := int(p.pid.Load()); pid != 0 {
		_ = syscall.Kill(-pid, signal) // the runtime makes each command a session leader
	}
}

func (p *containerProcess) Wait(stdout, stderr io.Writer) (int, error) {
	var err error
	if p.terminal {
		_, err = io.Copy(stdout, p.output)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, p.output)
	}
	if err != nil {
		return 0, fmt.Errorf("copy the command's output: %w", err)
	}
	state, err := p.inspectUntil(p.ctx, func(s client.ExecInspectResult) bool { return !s.Running })
	switch {
	case err != nil:
		return 0, fmt.Errorf("the command's exit status is unknown: %w", err)
	case state.PID == 0 && state.ExitCode == 0:
		return 0, errors.New("its Docker Engine did not start the command: the container may be stopping")
	}
	p.pid.Store(0)
	return state.ExitCode, nil
}

func (p *containerProcess) Close() {
	p.cancel()
	p.stream.Close()
	p.helpers.Wait()
}
