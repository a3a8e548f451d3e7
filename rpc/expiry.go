package rpc

import (
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/ca"
)

// expiringCredentials closes each connection when the client's certificate expires. A
// client with a renewed certificate then reconnects.
type expiringCredentials struct {
	credentials.TransportCredentials
	now func() time.Time
}

func (c *expiringCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	if peer, ok := info.(ca.Peer); ok && !peer.NotAfter.IsZero() {
		conn = closeAt(conn, peer.NotAfter, c.now)
	}
	return conn, info, nil
}

// Clone returns c, which has no state.
func (c *expiringCredentials) Clone() credentials.TransportCredentials { return c }

// expiringConn is a connection that closes at a wall-clock time.
type expiringConn struct {
	net.Conn
	timer  *time.Timer
	closed atomic.Bool
}

// minExpiryRecheck is the minimum delay between checks after the clock was set back.
const minExpiryRecheck = time.Second

func closeAt(conn net.Conn, end time.Time, now func() time.Time) *expiringConn {
	l := &expiringConn{Conn: conn}
	made := make(chan struct{})
	l.timer = time.AfterFunc(end.Sub(now())+time.Millisecond, func() {
		<-made
		if left := end.Sub(now()); left >= 0 && !l.closed.Load() {
			l.timer.Reset(max(left+time.Millisecond, minExpiryRecheck))
			return
		}
		_ = conn.Close() // the client sees the reason when it reconnects
	})
	close(made)
	return l
}

// Close closes the connection.
func (c *expiringConn) Close() error {
	c.closed.Store(true)
	c.timer.Stop()
	return c.Conn.Close()
}
