package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	osexec "os/exec"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/tunnel"
	"skep/model"
)

const (
	// lingerTime is how long a command's background processes may keep its output open.
	lingerTime = time.Second
	// maxPipeSize is the most that an unprivileged process can leave in a pipe.
	maxPipeSize = 1 << 20
)

// command is a user's command beside a task. Like a health check, it has the task's user, directory
// and environment, but not its cgroups.
type command struct {
	cmd *osexec.Cmd
	// stdin is nil without input. With a terminal, it is also the only element of outputs.
	stdin   *os.File
	outputs []*os.File
	exited  chan struct{}
	helpers sync.WaitGroup
}

// Exec implements tunnel.Task. The command is killed when the task exits.
func (c *controller) Exec(ctx context.Context, request *skep.ExecCommand) (tunnel.Process, error) {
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
	var theirs []*os.File
	defer func() {
		for _, f := range theirs {
			_ = f.Close()
		}
	}()
	if size := request.GetTerminal(); size != nil {
		ours, terminal, err := openTerminal()
		if err != nil {
			return err
		}
		theirs, p.stdin, p.outputs = []*os.File{terminal}, ours, []*os.File{ours}
		p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = terminal, terminal, terminal
		p.cmd.SysProcAttr.Setctty = true
		p.Resize(size)
	} else {
		for _, stream := range []*io.Writer{&p.cmd.Stdout, &p.cmd.Stderr} {
			output, err := newPipe()
			if err != nil {
				return err
			}
			*stream, theirs, p.outputs = output.write, append(theirs, output.write), append(p.outputs, output.read)
		}
		if request.GetStdin() {
			input, err := newPipe()
			if err != nil {
				return err
			}
			p.cmd.Stdin, theirs, p.stdin = input.read, append(theirs, input.read), input.write
		}
	}
	for _, f := range theirs {
		if a := user.account; a != nil { // opening /dev/stdout checks the owner
			if err := f.Chown(int(a.UID), int(a.GID)); err != nil {
				return err
			}
		}
	}
	return p.cmd.Start()
}

// openTerminal returns both ends of a new pseudoterminal.
func openTerminal() (ours, theirs *os.File, err error) {
	if ours, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0); err != nil {
		return nil, nil, err
	}
	var number uint32
	err = withDescriptor(ours, func(fd int) (err error) {
		number, err = unix.IoctlGetUint32(fd, unix.TIOCGPTN)
		return errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	})
	if err == nil {
		theirs, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		return nil, nil, errors.Join(err, ours.Close())
	}
	return ours, theirs, nil
}

// withDescriptor calls use with the descriptor of f, which stays non-blocking.
func withDescriptor(f *os.File, use func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = use(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

func (p *command) Write(data []byte) (int, error) { return p.stdin.Write(data) }
func (p *command) CloseWrite() error              { return p.stdin.Close() }
func (p *command) Exited() <-chan struct{}        { return p.exited }

func (p *command) Resize(size *skep.TerminalSize) {
	window := &unix.Winsize{Row: uint16(size.GetRows()), Col: uint16(size.GetColumns())}
	_ = withDescriptor(p.outputs[0], func(fd int) error { return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, window) })
}

func (p *command) Signal(signal syscall.Signal) {
	select {
	case <-p.exited:
	default:
		_ = unix.Kill(-p.cmd.Process.Pid, signal)
	}
}

func (p *command) Wait(stdout, stderr io.Writer) (int, error) {
	var copying errgroup.Group
	for n, w := range []io.Writer{stdout, stderr}[:len(p.outputs)] {
		copying.Go(func() error { return copyOutput(w, p.outputs[n]) })
	}
	if err := copying.Wait(); err != nil {
		return 0, err
	}
	<-p.exited
	if p.cmd.ProcessState == nil {
		return 0, errors.New("the command's exit status is unknown")
	}
	return exitOf(unix.WaitStatus(p.cmd.ProcessState.Sys().(syscall.WaitStatus))).Code, nil
}

// copyOutput copies a stream to its end. After the read deadline it copies only what is buffered,
// which includes all that the command itself wrote.
func copyOutput(w io.Writer, output *os.File) error {
	buffer := make([]byte, tunnel.MaxChunk)
	for late := 0; late < maxPipeSize; {
		n, err := output.Read(buffer)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = withDescriptor(output, func(fd int) (err error) { n, err = unix.Read(fd, buffer); return err })
			late += n
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EIO): // a terminal ends with EIO
			return nil
		case err != nil || n == 0:
			return err
		}
		if _, err := w.Write(buffer[:n]); err != nil {
			return err
		}
	}
	return nil
}

func (p *command) Close() {
	for _, f := range append([]*os.File{p.stdin}, p.outputs...) {
		_ = f.Close()
	}
	p.helpers.Wait()
}
