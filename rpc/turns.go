package rpc

import (
	"net"
	"runtime"
	"sync/atomic"
)

// Turns let as many goroutines work at once as there are processors, but for one that others
// may have; the rest stand in line.
//
// The Go scheduler runs goroutines in the order in which they became ready. A thousand that one
// event wakes, each with a fraction of a millisecond to do, hold up everything else for as long
// as all of them take: a leader's heartbeats among it, and another manager stands for election.
type Turns chan struct{}

// NewTurns returns turns of which nobody has one.
func NewTurns() Turns { return make(Turns, max(1, runtime.GOMAXPROCS(0)-1)) }

// Do calls work when it is its turn. work must not wait for anybody.
func (t Turns) Do(work func()) {
	t <- struct{}{}
	defer func() { <-t }()
	work()
}

// thinking is a connection whose handshake has a turn while it does not wait for the other side.
type thinking struct {
	net.Conn
	turns Turns
	done  atomic.Bool
}

// think takes the first turn, which end gives back.
func think(raw net.Conn, turns Turns) *thinking {
	turns <- struct{}{}
	return &thinking{Conn: raw, turns: turns}
}

func (c *thinking) end() {
	c.done.Store(true)
	<-c.turns
}

// Read reads from the connection.
func (c *thinking) Read(p []byte) (int, error) {
	if c.done.Load() {
		return c.Conn.Read(p)
	}
	<-c.turns
	defer func() { c.turns <- struct{}{} }()
	return c.Conn.Read(p)
}
