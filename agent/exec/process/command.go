package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	osexec "os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
	"skep/internal/sys/oomscore"
	"skep/model"
)

// lingerTime is how long a command's background processes may keep its output open.
const lingerTime = time.Second

// command is a user's command beside a task. Like a health check, it has the task's user, directory
// and environment, but not its cgroups.
type command struct {
	streams
	cmd     *osexec.Cmd
	exited  chan struct{}
	helpers sync.WaitGroup
}

// Exec implements nodelink.Task. The command is killed when the task exits.
func (c *controller) Exec(ctx context.Context, request *skep.ExecCommand) (nodelink.Process, error) {
	i, held, err := c.running()
	if err != nil {
		return nil, err
	}
	task, spec := c.current()
	spec = proto.CloneOf(spec)
	spec.User = cmp.Or(request.GetUser(), spec.GetUser())
	r, err := resolve(task, spec, c.deps, c.dir, held)
	if err != nil {
		return nil, model.Errorf(model.Invalid, "%w", err)
	}
	if request.GetUser() != "" && spec.GetDirectory() == "" {
		r.dir = "/" // the default directory is private to the task's user
	}
	if request.GetTerminal() != nil {
		r.env.set("TERM", cmp.Or(request.GetTerm(), "xterm"))
	}
	if _, err := findProgram(request.GetArgv()[0], r.env.get("PATH"), r.dir); err != nil {
		return nil, model.Errorf(model.Invalid, "%w", err)
	}
	p := &command{cmd: r.command(context.WithoutCancel(ctx), request.GetArgv()), exited: make(chan struct{})}
	if err := p.start(request, r.user); err != nil {
		p.Close()
		return nil, fmt.Errorf("start %s: %w", request.GetArgv()[0], err)
	}
	p.helpers.Go(func() {
		_ = p.cmd.Wait() // Wait reports the status
		close(p.exited)
		for _, output := range p.outputs {
			_ = output.SetReadDeadline(time.Now().Add(lingerTime))
		}
	})
	p.helpers.Go(func() {
		select {
		case <-i.exited:
			p.Signal(syscall.SIGKILL)
		case <-p.exited:
		}
	})
	return p, nil
}

// start starts the command on a new terminal or on pipes.
func (p *command) start(request *skep.ExecCommand, user taskUser) error {
	theirs, err := p.open(request.GetStdin(), request.GetTerminal())
	defer closeAll(theirs)
	switch {
	case err != nil:
		return err
	case request.GetTerminal() != nil:
		p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = theirs[0], theirs[0], theirs[0]
		p.cmd.SysProcAttr.Setctty = true
	case request.GetStdin():
		p.cmd.Stdout, p.cmd.Stderr, p.cmd.Stdin = theirs[0], theirs[1], theirs[2]
	default:
		p.cmd.Stdout, p.cmd.Stderr = theirs[0], theirs[1]
	}
	for _, f := range theirs {
		if a := user.account; a != nil { // opening /dev/stdout checks the owner
			if err := f.Chown(int(a.UID), int(a.GID)); err != nil {
				return err
			}
		}
	}
	if err := p.cmd.Start(); err != nil {
		return err
	}
	oomscore.Unprotect(p.cmd.Process.Pid)
	return nil
}

func (p *command) Write(data []byte) (int, error) { return p.stdin.Write(data) }
func (p *command) CloseWrite() error              { return p.stdin.Close() }
func (p *command) Exited() <-chan struct{}        { return p.exited }

func (p *command) Signal(signal syscall.Signal) {
	select {
	case <-p.exited:
	default:
		_ = unix.Kill(-p.cmd.Process.Pid, signal)
	}
}

func (p *command) Wait(stdout, stderr io.Writer) (int, error) {
	if err := p.copyOutputs(stdout, stderr); err != nil {
		return 0, err
	}
	<-p.exited
	if p.cmd.ProcessState == nil {
		return 0, errors.New("the command's exit status is unknown")
	}
	return exitOf(unix.WaitStatus(p.cmd.ProcessState.Sys().(syscall.WaitStatus))).Code, nil
}

func (p *command) Close() {
	p.close()
	p.helpers.Wait()
}
