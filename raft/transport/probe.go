package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// isGone reports whether addr refuses connections, which means that the process has
// exited. A timeout proves nothing and returns false.
func (t *Transport) isGone(ctx context.Context, addr string) bool {
	if t.cfg.Connect == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, raceAfter)
	defer cancel()
	for {
		switch conn, err := t.cfg.Connect(ctx, "tcp", addr); {
		case errors.Is(err, syscall.ECONNREFUSED):
			return true
		case errors.Is(err, syscall.ECONNRESET):
		case err != nil, !closedByPeer(ctx, conn):
			return false
		}
		select {
		case <-time.After(exitPoll):
		case <-ctx.Done():
			return false
		}
	}
}

// closedByPeer reports whether the peer closes the idle conn before ctx is done, and
// then closes conn. The kernel may complete a connection that an exiting process never
// accepts.
func closedByPeer(ctx context.Context, conn net.Conn) bool {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	until, _ := ctx.Deadline()
	if err := conn.SetReadDeadline(until); err != nil {
		return false
	}
	_, err := conn.Read(make([]byte, 1))
	return err != nil && ctx.Err() == nil && !errors.Is(err, os.ErrDeadlineExceeded)
}
