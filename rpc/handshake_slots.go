package rpc

import (
	"container/list"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// handshakeSlots is a semaphore that serves handshakes in progress first, and then the newest.
//
// An agent gives up after five seconds. In arrival order, a longer backlog would make every
// handshake finish too late, and the agents' retries would keep the backlog that long.
type handshakeSlots struct {
	mu             sync.Mutex
	free           int
	resumed, fresh list.List // of chan struct{}, closed to grant a slot
}

// acquire waits for a slot for a new handshake. It returns false after connectTimeout.
func (s *handshakeSlots) acquire() bool {
	timer := time.NewTimer(connectTimeout)
	defer timer.Stop()
	return s.await(&s.fresh, timer.C)
}

// resume waits for a slot for a handshake in progress.
func (s *handshakeSlots) resume() { s.await(&s.resumed, nil) }

func (s *handshakeSlots) await(queue *list.List, timeout <-chan time.Time) bool {
	s.mu.Lock()
	if s.free > 0 {
		s.free--
		s.mu.Unlock()
		return true
	}
	granted := make(chan struct{})
	entry := queue.PushBack(granted)
	s.mu.Unlock()
	select {
	case <-granted:
		return true
	case <-timeout:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	queue.Remove(entry)
	select {
	case <-granted:
		return true
	default:
		return false
	}
}

func (s *handshakeSlots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.resumed.Len() > 0:
		close(s.resumed.Remove(s.resumed.Front()).(chan struct{}))
	case s.fresh.Len() > 0:
		close(s.fresh.Remove(s.fresh.Back()).(chan struct{}))
	default:
		s.free++
	}
}

// throttledConn holds a CPU slot from each read of a handshake until the next.
type throttledConn struct {
	net.Conn
	cpu      *handshakeSlots
	done     atomic.Bool
	answered atomic.Bool // set by Write, which may run concurrently with Read
	holding  bool        // used only during the handshake
}

// end releases the slot. Call it after the handshake.
func (c *throttledConn) end() {
	c.done.Store(true)
	c.release()
}

func (c *throttledConn) release() {
	if c.holding {
		c.holding = false
		c.cpu.release()
	}
}

// Read reads from the connection.
func (c *throttledConn) Read(p []byte) (int, error) {
	if c.done.Load() {
		return c.Conn.Read(p)
	}
	c.release()
	n, err := c.Conn.Read(p)
	if c.answered.Load() {
		c.cpu.resume()
	} else if !c.cpu.acquire() {
		return 0, os.ErrDeadlineExceeded
	}
	c.holding = true
	return n, err
}

// Write writes to the connection.
func (c *throttledConn) Write(p []byte) (int, error) {
	c.answered.Store(true)
	return c.Conn.Write(p)
}
