package rpc

import (
	"net"
	"sync"
	"time"
)

// trackingListener tracks connections that have not finished the HTTP/2 handshake and
// closes them with the listener. grpc.Server.Stop waits for such connections, so a silent
// client could otherwise delay shutdown.
type trackingListener struct {
	deadlineListener

	mu      sync.Mutex
	closed  bool
	pending map[*trackedConn]struct{}
}

func newTrackingListener(l deadlineListener) *trackingListener {
	return &trackingListener{deadlineListener: l, pending: make(map[*trackedConn]struct{})}
}

// Accept returns the next connection.
func (l *trackingListener) Accept() (net.Conn, error) {
	conn, err := l.deadlineListener.Accept()
	if err != nil {
		return nil, err
	}
	c := &trackedConn{Conn: conn, listener: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	l.pending[c] = struct{}{}
	return c, nil
}

// Close closes the listener and all pending connections.
func (l *trackingListener) Close() error {
	err := l.deadlineListener.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for c := range l.pending {
		_ = c.Conn.Close()
	}
	clear(l.pending)
	return err
}

func (l *trackingListener) untrack(c *trackedConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.pending, c)
}

// trackedConn is a connection accepted by a trackingListener.
type trackedConn struct {
	net.Conn
	listener *trackingListener
}

// SetDeadline stops tracking the connection when its deadline is cleared, which gRPC does
// once the HTTP/2 handshake is complete.
func (c *trackedConn) SetDeadline(t time.Time) error {
	if t.IsZero() {
		c.listener.untrack(c)
	}
	return c.Conn.SetDeadline(t)
}

// Close closes the connection.
func (c *trackedConn) Close() error {
	c.listener.untrack(c)
	return c.Conn.Close()
}
