package taskcontainer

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

	"skep/internal/engine/localengine"
	"skep/internal/sys/backoff"
)

const (
	// detachKeys replaces Ctrl-P Ctrl-Q, which shells and editors use. The engine always has a sequence.
	detachKeys = "ctrl-^,ctrl-@,ctrl-_,ctrl-@,ctrl-^,ctrl-@"
	// exitPoll is how often a command is checked for its exit.
	exitPoll = 200 * time.Millisecond
	// slowAnswer is when a silent engine is suspected of handling the command's exit, which holds a lock.
	slowAnswer = 400 * time.Millisecond
	// startTimeout is how long the engine may take to start a command.
	startTimeout = time.Minute
)

var errReadTooLate = errors.New("the command succeeded, but its Docker Engine may have discarded the end of its output " +
	"because swarmd read it too late: run it again when the node is less busy")

// probe asks the engine about a command. pid is the engine's ID of its process, or 0 before the start.
type probe func(context.Context) (pid int, exited bool, err error)

// streams is the connection to the standard streams of a command in a container.
type streams struct {
	container *Container
	terminal  bool
	conn      client.HijackedResponse
	output    *readAhead

	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	helpers sync.WaitGroup
	// located is closed once pid is set. It is 0 if the command has exited or cannot be seen.
	located, exited chan struct{}
	pid             atomic.Int64
	// drained is closed when the engine has sent all that it will.
	drained chan struct{}
}

// openStreams calls connect and starts to read. The result outlives ctx: the command may start
// although the caller has left, and must then be found and stopped.
func (c *Container) openStreams(
	ctx context.Context, terminal bool, connect func(context.Context) (client.HijackedResponse, error), ask probe,
) (*streams, error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	output := newReadAhead()
	timeout := time.AfterFunc(localengine.InfoTimeout, cancel)
	conn, err := connect(ctx)
	timeout.Stop()
	if err != nil {
		cancel()
		return nil, err
	}
	s := &streams{
		container: c, terminal: terminal, conn: conn, output: output, ctx: ctx, cancel: cancel,
		located: make(chan struct{}), exited: make(chan struct{}), drained: make(chan struct{}),
	}
	s.helpers.Go(func() { s.watch(ask) })
	s.helpers.Go(func() {
		defer close(s.drained)
		output.fill(ctx, conn.Reader, s.exited)
	})
	return s, nil
}

// watch follows the command's process on the host, because the engine reports an exit only after it
// has given up on unread output.
func (s *streams) watch(ask probe) {
	defer close(s.exited)
	defer s.pid.Store(0)
	for pid := s.locate(ask); pid != 0; {
		now := time.Now()
		if errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			return
		}
		s.output.notExited(now)
		select {
		case <-time.After(exitPoll):
		case <-s.ctx.Done():
			return
		}
	}
}

// locate returns the command's process on this host. If there is none to be seen, it polls the engine
// until the command has exited, and returns 0.
func (s *streams) locate(ask probe) int {
	done := sync.OnceFunc(func() { close(s.located) })
	defer done()
	defer time.AfterFunc(startTimeout, done).Stop()
	retry := backoff.Backoff{Initial: 5 * time.Millisecond, Max: exitPoll}
	for searched := false; ; {
		asked, doubt := time.Now(), time.AfterFunc(slowAnswer, s.output.mayHaveExited)
		enginePID, exited, err := ask(s.ctx)
		if enginePID != 0 && !exited && !searched {
			pid, _ := LocalPID(s.container.ID, enginePID)
			s.pid.Store(int64(pid))
			searched = true
			done()
		}
		doubt.Stop()
		if err != nil || exited {
			return 0
		}
		s.output.notExited(asked)
		if pid := int(s.pid.Load()); pid != 0 || retry.Wait(s.ctx) != nil {
			return pid
		}
	}
}

// copyOutput copies all output, and then returns the result of status.
func (s *streams) copyOutput(stdout, stderr io.Writer, status func() (int, error)) (int, error) {
	var err error
	if s.terminal {
		_, err = io.Copy(stdout, s.output)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, s.output)
	}
	if err != nil {
		return 0, fmt.Errorf("copy the command's output: %w", err)
	}
	code, err := status()
	if code == 0 && err == nil && s.output.mayBeIncomplete() {
		return 0, errReadTooLate
	}
	return code, err
}

func (s *streams) Exited() <-chan struct{} { return s.exited }

func (s *streams) Close() {
	s.cancel()
	s.conn.Close()
	s.helpers.Wait()
}
