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
func (a *trackingListener) Accept() (net.Conn, error) {
	conn, err := a.deadlineListener.Accept()
	if err != nil {
		return nil, err
	}
	c := &trackedConn{Conn: conn, listener: a}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	a.pending[c] = struct{}{}
	return c, nil
}

// Close closes the listener and all pending connections.
func (a *trackingListener) Close() error {
	err := a.deadlineListener.Close()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for c := range a.pending {
		_ = c.Conn.Close()
	}
	clear(a.pending)
	return err
}

func (a *trackingListener) untrack(c *trackedConn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.pending, c)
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
