package rpc

import (
	"net"
	"runtime"
	"sync/atomic"
)

// CPUSemaphore is a semaphore for CPU-bound work that leaves one processor free.
//
// The Go scheduler has no priorities. Without a limit, an event that wakes a goroutine for
// every node can delay raft heartbeats long enough to trigger an election.
type CPUSemaphore chan struct{}

// NewCPUSemaphore returns a semaphore with all slots free.
func NewCPUSemaphore() CPUSemaphore { return make(CPUSemaphore, max(1, runtime.GOMAXPROCS(0)-1)) }

// Do calls work while holding a slot. work must not block.
func (t CPUSemaphore) Do(work func()) {
	t <- struct{}{}
	defer func() { <-t }()
	work()
}

// throttledConn holds a CPU slot during a handshake, except while blocked in Read.
type throttledConn struct {
	net.Conn
	cpu  CPUSemaphore
	done atomic.Bool
}

// throttle acquires a slot. Call end after the handshake to release it.
func throttle(raw net.Conn, cpu CPUSemaphore) *throttledConn {
	cpu <- struct{}{}
	return &throttledConn{Conn: raw, cpu: cpu}
}

func (c *throttledConn) end() {
	c.done.Store(true)
	<-c.cpu
}

// Read reads from the connection.
func (c *throttledConn) Read(p []byte) (int, error) {
	if c.done.Load() {
		return c.Conn.Read(p)
	}
	<-c.cpu
	defer func() { c.cpu <- struct{}{} }()
	return c.Conn.Read(p)
}
