package life

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// rowInterval is the time between two rows to one container.
const rowInterval = 100 * time.Millisecond

// writer is a container of a database, as it has announced itself.
type writer struct {
	container, hostname, version string
	since                        time.Time
}

func (w writer) String() string {
	return fmt.Sprintf("container %s (%s on %s)", w.container, w.version, w.hostname)
}

// ack is a row that a container has acknowledged. The row was written between the two times.
type ack struct {
	row            int
	writer         *writer
	sent, received time.Time
}

// client writes numbered rows to every container of one database, wherever it runs, and records the acknowledgements.
type client struct {
	name     string
	journal  *journal
	listener net.Listener
	cancel   context.CancelFunc
	running  sync.WaitGroup
	lastRow  atomic.Int64

	mu   sync.Mutex
	acks []ack
}

func startClient(host, name string, j *journal) (*client, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &client{name: name, journal: j, listener: listener, cancel: cancel}
	c.running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			c.running.Go(func() { c.write(ctx, conn) })
		}
	})
	return c, nil
}

func (c *client) address() string { return c.listener.Addr().String() }

func (c *client) stop() {
	c.cancel()
	c.listener.Close()
	c.running.Wait()
}

// write sends rows to one container until it is gone. It waits for one that is paused.
func (c *client) write(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	replies := bufio.NewReader(conn)
	w := &writer{since: time.Now()}
	if _, err := fmt.Fscanln(replies, &w.container, &w.hostname, &w.version); err != nil {
		return
	}
	c.journal.printf("%s: %s writes", c.name, w)
	defer c.journal.printf("%s: %s is gone", c.name, w)
	for {
		a := ack{writer: w, sent: time.Now()}
		if _, err := fmt.Fprintln(conn, c.lastRow.Add(1)); err != nil {
			return
		}
		if _, err := fmt.Fscanln(replies, &a.row); err != nil {
			return
		}
		a.received = time.Now()
		c.mu.Lock()
		c.acks = append(c.acks, a)
		c.mu.Unlock()
		pause(ctx, rowInterval)
	}
}

// acknowledged returns the rows that the database must have.
func (c *client) acknowledged() []ack {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.acks)
}

// forget drops the rows that a restore has replaced.
func (c *client) forget(lost []ack) {
	rows := map[int]bool{}
	for _, a := range lost {
		rows[a.row] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acks = slices.DeleteFunc(c.acks, func(a ack) bool { return rows[a.row] })
}

// writersAfter returns the containers that have certainly written after t.
func (c *client) writersAfter(t time.Time) []*writer {
	var writers []*writer
	for _, a := range c.acknowledged() {
		if a.sent.After(t) && !slices.Contains(writers, a.writer) {
			writers = append(writers, a.writer)
		}
	}
	return writers
}
