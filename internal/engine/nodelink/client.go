package nodelink

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"google.golang.org/grpc"

	"skep/api/skep"
)

const (
	// MaxChunk is the most data in one message. With its framing it fits gRPC's 32 KiB buffers.
	MaxChunk = 32000
	// Window is the number of input chunks that may be unacknowledged. They fit gRPC's flow control
	// window, so signals are never queued behind them.
	Window = 24
	// CopyAction is the action in the audit entry of a copy.
	CopyAction = "cp"
)

var errNoExitStatus = errors.New("the stream ended without an exit status")

// Session is the caller's side of a command, a copy or a forwarded connection. Canceling its context ends it.
type Session struct {
	ctx  context.Context
	recv func() (*skep.TunnelOutput, error)
	// unacknowledged has an element for each chunk that the node has yet to consume.
	unacknowledged chan struct{}

	sending sync.Mutex // gRPC allows one sender at a time
	send    func(*skep.TunnelInput) error
}

// Exec starts a command.
func Exec(ctx context.Context, client skep.TunnelClient, first *skep.ExecRequest) (*Session, error) {
	stream, err := client.Exec(ctx)
	if err != nil {
		return nil, err
	}
	return begin(stream, first, func(in *skep.TunnelInput) *skep.ExecRequest { return &skep.ExecRequest{Input: in} })
}

// Attach connects to the task of a held job.
func Attach(ctx context.Context, client skep.JobStreamsClient, first *skep.AttachRequest) (*Session, error) {
	stream, err := client.Attach(ctx)
	if err != nil {
		return nil, err
	}
	return begin(stream, first, func(in *skep.TunnelInput) *skep.AttachRequest { return &skep.AttachRequest{Input: in} })
}

// Copy starts to copy a tar archive into or out of a container.
func Copy(ctx context.Context, client skep.FileCopiesClient, first *skep.CopyRequest) (*Session, error) {
	stream, err := client.Copy(ctx)
	if err != nil {
		return nil, err
	}
	return begin(stream, first, func(in *skep.TunnelInput) *skep.CopyRequest { return &skep.CopyRequest{Input: in} })
}

// Forward opens a connection.
func Forward(ctx context.Context, client skep.TunnelClient, first *skep.ForwardRequest) (*Session, error) {
	stream, err := client.Forward(ctx)
	if err != nil {
		return nil, err
	}
	wrap := func(in *skep.TunnelInput) *skep.ForwardRequest { return &skep.ForwardRequest{Input: in} }
	return begin(stream, first, wrap)
}

func begin[Request any](
	stream grpc.BidiStreamingClient[Request, skep.TunnelOutput], first *Request, wrap func(*skep.TunnelInput) *Request,
) (*Session, error) {
	s := &Session{
		ctx: stream.Context(), unacknowledged: make(chan struct{}, Window),
		send: func(in *skep.TunnelInput) error { return stream.Send(wrap(in)) },
		recv: func() (*skep.TunnelOutput, error) {
			out, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				err = errNoExitStatus
			}
			return out, err
		},
	}
	if err := stream.Send(first); err != nil && !errors.Is(err, io.EOF) { // after EOF, Recv has the reason
		return nil, err
	}
	if _, err := s.recv(); err != nil {
		return nil, err
	}
	return s, nil
}

// Send sends a signal or a terminal size. If that fails, Wait reports why.
func (s *Session) Send(in *skep.TunnelInput) {
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.send(in)
}

// Feed sends all of r as input, and needs a concurrent Wait. It returns an error only if r fails. The
// caller must then end the session, so that the task does not take partial input for complete.
func (s *Session) Feed(r io.Reader) error {
	buffer := make([]byte, MaxChunk)
	for {
		select {
		case s.unacknowledged <- struct{}{}:
		case <-s.ctx.Done():
			return nil
		}
		n, err := r.Read(buffer)
		s.Send(&skep.TunnelInput{Input: &skep.TunnelInput_Data{Data: buffer[:n]}})
		if errors.Is(err, io.EOF) {
			s.Send(&skep.TunnelInput{Input: &skep.TunnelInput_End{End: true}})
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// HalfCloser is a connection whose sending side can be closed alone.
type HalfCloser interface{ CloseWrite() error }

// Wait copies the output and returns the exit status. When the task closes its side of a forwarded
// connection, Wait closes that of stdout, if it is a HalfCloser.
func (s *Session) Wait(stdout, stderr io.Writer) (int, error) {
	for {
		message, err := s.recv()
		switch out := message.GetOutput().(type) {
		case *skep.TunnelOutput_Stdout:
			_, err = stdout.Write(out.Stdout)
		case *skep.TunnelOutput_Stderr:
			_, err = stderr.Write(out.Stderr)
		case *skep.TunnelOutput_Consumed:
			select {
			case <-s.unacknowledged:
			default:
			}
		case *skep.TunnelOutput_End:
			if conn, ok := stdout.(HalfCloser); ok {
				_ = conn.CloseWrite() // the peer may be gone already
			}
		case *skep.TunnelOutput_Exit:
			return int(out.Exit), nil
		}
		if err != nil {
			return 0, err
		}
	}
}

// Reset closes a connection so that its peer sees an error instead of the end of the data.
func Reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
