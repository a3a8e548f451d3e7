package nodelinknode

import (
	"context"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skep/api/skep"
	"skep/internal/engine/nodelink"
)

const (
	// hangUpGrace is the time between SIGHUP and SIGKILL for a command whose session is lost.
	hangUpGrace = 5 * time.Second
	// maxControls is the number of signals and terminal sizes that may be queued.
	maxControls = 16
	// acknowledgeEvery is how many chunks of input are acknowledged at once, so that each hop needs one write for them.
	acknowledgeEvery = nodelink.Window / 4
	// endOfFile is what Ctrl-D sends. A terminal cannot be closed in one direction.
	endOfFile = 4
)

// session is the node's side of one Attach stream.
type session struct {
	stream skep.NodeLink_AttachClient
	// sending is held by the one sender that gRPC allows. It is no mutex, because a send waits for the reader.
	sending chan struct{}
	// data holds the unconsumed input and its end. controls holds all other input.
	data, controls chan *skep.TunnelInput
	// probes holds the next step of a round of network probes.
	probes chan *skep.NodeProbe
}

func newSession(stream skep.NodeLink_AttachClient) *session {
	return &session{
		stream: stream, sending: make(chan struct{}, 1),
		data: make(chan *skep.TunnelInput, nodelink.Window+1), controls: make(chan *skep.TunnelInput, maxControls),
		probes: make(chan *skep.NodeProbe, 1),
	}
}

// receive queues input until the stream ends or the caller exceeds the limits on data. It never
// waits for the task, so it notices a lost stream at once.
func (s *session) receive() {
	for {
		message, err := s.stream.Recv()
		in := message.GetInput()
		if err != nil || len(in.GetData()) > nodelink.MaxChunk {
			return
		}
		if step := message.GetProbe(); step != nil {
			select {
			case s.probes <- step:
				continue
			default: // the leader waits for the answer to each step
				return
			}
		}
		queue := s.data
		if in.GetResize() != nil || in.GetSignal() != "" {
			queue = s.controls
		}
		select {
		case queue <- in:
		default:
			if queue == s.data {
				return
			}
		}
	}
}

func (s *session) send(message *skep.NodeMessage) error {
	s.sending <- struct{}{}
	defer func() { <-s.sending }()
	return s.stream.Send(message)
}

func (s *session) output(out *skep.TunnelOutput) error {
	return s.send(&skep.NodeMessage{Message: &skep.NodeMessage_Output{Output: out}})
}

// outputWriter sends what is written to it as standard output or standard error.
type outputWriter struct {
	session *session
	stderr  bool
}

func (w outputWriter) Write(p []byte) (int, error) {
	for chunk := range slices.Chunk(p, nodelink.MaxChunk) {
		out := &skep.TunnelOutput{Output: &skep.TunnelOutput_Stdout{Stdout: chunk}}
		if w.stderr {
			out.Output = &skep.TunnelOutput_Stderr{Stderr: chunk}
		}
		if err := w.session.output(out); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// feed copies input to w. It returns nil at the end of the input.
func (s *session) feed(ctx context.Context, w io.Writer) error {
	consumed := 0
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case in := <-s.data:
			if in.GetEnd() {
				return nil
			}
			if _, err := w.Write(in.GetData()); err != nil {
				return err
			}
			if consumed++; consumed < acknowledgeEvery {
				continue
			}
			for ; consumed > 0; consumed-- {
				if err := s.output(&skep.TunnelOutput{Output: &skep.TunnelOutput_Consumed{Consumed: true}}); err != nil {
					return err
				}
			}
		}
	}
}

func (s *session) started(taskID string) {
	// A failure also ends the session's context.
	_ = s.output(&skep.TunnelOutput{Output: &skep.TunnelOutput_Started{Started: taskID}})
}

func (s *session) exited(status int) error {
	return s.output(&skep.TunnelOutput{Output: &skep.TunnelOutput_Exit{Exit: int32(status)}})
}

// exec runs a command until it exits or ctx is done.
func (s *session) exec(ctx context.Context, task nodelink.Task, request *skep.NodeExec) error {
	process, err := task.Exec(ctx, request.GetCommand())
	if err != nil {
		return err
	}
	return s.interact(ctx, process, request.GetTaskId(), request.GetCommand().GetTerminal() != nil)
}

// attach carries the streams of a one-off task. Unless that is interactive, the session cannot affect it.
func (s *session) attach(ctx context.Context, task nodelink.HeldTask, request *skep.NodeAttach) error {
	process, err := task.Attach(ctx, request.GetStreams())
	if err != nil {
		return err
	}
	if nodelink.Interactive(request.GetStreams()) {
		return s.interact(ctx, process, request.GetTaskId(), request.GetStreams().GetTerminal() != nil)
	}
	detach := sync.OnceFunc(process.Close)
	defer detach()
	defer context.AfterFunc(ctx, detach)()
	s.started(request.GetTaskId())
	return s.sendOutput(process)
}

// interact connects a process to the session until it exits or ctx is done.
func (s *session) interact(ctx context.Context, process nodelink.Process, taskID string, terminal bool) error {
	var helpers sync.WaitGroup
	defer helpers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.started(taskID)
	helpers.Go(func() {
		s.control(ctx, process)
		hangUp(process)
	})
	helpers.Go(func() {
		input := &lineTracker{Writer: process}
		switch {
		case s.feed(ctx, input) != nil: // the command has stopped reading, or the session is lost
		case terminal && input.midLine: // the first Ctrl-D only hands the line over
			_, _ = process.Write([]byte{endOfFile, endOfFile})
		case terminal:
			_, _ = process.Write([]byte{endOfFile})
		default:
			_ = process.CloseWrite()
		}
	})
	return s.sendOutput(process)
}

// lineTracker notes whether the data written to it ends within a line.
type lineTracker struct {
	io.Writer
	midLine bool
}

func (t *lineTracker) Write(p []byte) (int, error) {
	if len(p) > 0 {
		t.midLine = p[len(p)-1] != '\n'
	}
	return t.Writer.Write(p)
}

// sendOutput sends all output of a process, and then its exit status.
func (s *session) sendOutput(process nodelink.Process) error {
	status, err := process.Wait(outputWriter{session: s}, outputWriter{session: s, stderr: true})
	if err != nil {
		return err
	}
	return s.exited(status)
}

// control applies signals and terminal sizes until ctx is done.
func (s *session) control(ctx context.Context, process nodelink.Process) {
	for {
		select {
		case <-ctx.Done():
			return
		case in := <-s.controls:
			if size := in.GetResize(); size != nil {
				process.Resize(size)
			} else if signal := unix.SignalNum(in.GetSignal()); signal != 0 {
				process.Signal(signal)
			}
		}
	}
}

// hangUp ends a command, if it still runs, and only then closes its input.
func hangUp(process nodelink.Process) {
	defer process.Close()
	process.Signal(syscall.SIGHUP)
	select {
	case <-process.Exited():
	case <-time.After(hangUpGrace):
		process.Signal(syscall.SIGKILL)
	}
}

// forward carries a connection until both directions have ended.
func (s *session) forward(ctx context.Context, task nodelink.Task, request *skep.NodeDial) error {
	conn, err := task.Dial(ctx, request.GetPort())
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() { nodelink.Reset(conn) })()
	s.started(request.GetTaskId())
	fed := make(chan error, 1)
	go func() {
		err := s.feed(ctx, conn)
		if half, ok := conn.(nodelink.HalfCloser); ok && err == nil {
			_ = half.CloseWrite() // the task may have closed the connection already
		}
		fed <- err
	}()
	// Without the wrapper, a TCP connection would ignore the buffer.
	_, err = io.CopyBuffer(outputWriter{session: s}, struct{ io.Reader }{conn}, make([]byte, nodelink.MaxChunk))
	if err == nil {
		err = s.output(&skep.TunnelOutput{Output: &skep.TunnelOutput_End{End: true}})
	}
	if err != nil {
		cancel()
	}
	feedErr := <-fed
	if err != nil {
		return err
	}
	if feedErr != nil {
		return feedErr
	}
	return s.exited(0)
}
