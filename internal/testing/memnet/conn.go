package memnet

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// maxSegment limits segments on bandwidth-limited links, so that connections share them fairly.
const maxSegment = 16 << 10

// conn is one end of a connection. Its fields are guarded by the network's mutex.
type conn struct {
	net           *Net
	host          *Host
	owner         *Process
	peer          *conn
	local, remote net.Addr
	dialer        bool // this end opened the connection

	out direction // outgoing stream

	ready         []byte // received but unread
	ended         bool   // FIN received
	err           error  // set once the connection is reset or closed
	dead          bool   // closed or killed; incoming data triggers a reset
	writeClosed   bool
	readClosed    bool
	readable      sync.Cond
	writable      sync.Cond
	readDeadline  deadline
	writeDeadline deadline
}

// direction is the stream from one end to the other.
type direction struct {
	from, to     *conn
	rand         *rand.Rand
	window       int
	inFlight     []segment // sent but not delivered
	last         time.Time // delivery time of the last segment
	unacked      int       // bytes written but not acknowledged
	pendingAck   int       // bytes read whose acknowledgement is blocked
	blockedSince time.Time // when the direction became blocked; zero if it is open
	timer        *time.Timer
}

type segment struct {
	data  []byte
	at    time.Time
	fin   bool
	reset bool
}

func (n *Net) connect(from, to *Host, local, remote net.Addr) (near, far *conn) {
	l := n.link(from, to)
	l.opened++
	near = &conn{net: n, host: from, local: local, remote: remote, dialer: true}
	far = &conn{net: n, host: to, local: remote, remote: local}
	near.peer, far.peer = far, near
	for _, c := range []*conn{near, far} {
		c.readable.L, c.writable.L = &n.mu, &n.mu
		c.readDeadline.wake, c.writeDeadline.wake = &c.readable, &c.writable
		c.out = direction{from: c, to: c.peer, window: n.window, rand: n.generator(c.host, c.peer.host, l.opened)}
		n.conns[c] = struct{}{}
	}
	return near, far
}

func (l *link) delay(r *rand.Rand) time.Duration {
	d := l.Latency
	if l.Jitter > 0 {
		d += time.Duration(r.Int64N(int64(l.Jitter)))
	}
	if l.Loss > 0 {
		for backoff := minRetransmit; r.Float64() < l.Loss && backoff < maxRetransmit; backoff *= 2 {
			d += backoff
		}
	}
	return d
}

// blocked reports whether traffic is stopped in this direction.
func (d *direction) blocked() bool {
	n, from, to := d.from.net, d.from.host, d.to.host
	if from == to {
		return false
	}
	return !from.up || !to.up || n.link(from, to).cut || d.to.dialer && n.lost[pair{to, from}]
}

// send schedules a segment for delivery.
func (d *direction) send(s segment) {
	l := d.from.net.link(d.from.host, d.to.host)
	now := time.Now()
	s.at = now.Add(l.delay(d.rand))
	if l.Bandwidth > 0 {
		if l.freeAt.Before(now) {
			l.freeAt = now
		}
		l.freeAt = l.freeAt.Add(time.Duration(len(s.data)) * time.Second / time.Duration(l.Bandwidth))
		s.at = s.at.Add(l.freeAt.Sub(now))
	}
	if s.at.Before(d.last) {
		s.at = d.last
	}
	d.last = s.at
	d.inFlight = append(d.inFlight, s)
	d.deliverDue()
}

// deliverDue delivers the segments that are due and sets a timer for the next one.
func (d *direction) deliverDue() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	if d.blocked() {
		if d.blockedSince.IsZero() {
			d.blockedSince = time.Now()
		}
		return
	}
	for len(d.inFlight) > 0 {
		s := d.inFlight[0]
		if wait := time.Until(s.at); wait > 0 {
			d.timer = time.AfterFunc(wait, func() {
				d.from.net.mu.Lock()
				defer d.from.net.mu.Unlock()
				d.deliverDue()
			})
			return
		}
		d.inFlight = d.inFlight[1:]
		d.deliver(s)
	}
	d.inFlight = nil
	d.forget()
}

func (d *direction) deliver(s segment) {
	to := d.to
	switch {
	case s.reset:
		to.fail(syscall.ECONNRESET)
	case to.dead:
		d.read(len(s.data))
		if len(s.data) > 0 && !to.out.blocked() {
			to.out.send(segment{reset: true})
		}
	case to.readClosed:
		d.read(len(s.data))
		to.ended = to.ended || s.fin
	default:
		to.ready = append(to.ready, s.data...)
		to.ended = to.ended || s.fin
		to.readable.Broadcast()
	}
}

// read acknowledges bytes to the writer once the reverse direction is open.
func (d *direction) read(bytes int) {
	d.pendingAck += bytes
	if d.to.out.blocked() {
		return
	}
	d.unacked -= d.pendingAck
	d.pendingAck = 0
	d.from.writable.Broadcast()
}

// changed is called when either direction may have been blocked or unblocked.
func (d *direction) changed() {
	d.read(0)
	if !d.blocked() && !d.blockedSince.IsZero() {
		// TCP backs off exponentially, so the next retransmission can be as far away as the outage was long.
		now := time.Now()
		limit := min(max(now.Sub(d.blockedSince), minRetransmit), maxRetransmit)
		next := now.Add(time.Duration(d.rand.Int64N(int64(limit))))
		for i := range d.inFlight {
			if d.inFlight[i].at.Before(next) {
				d.inFlight[i].at = next
			}
		}
		if len(d.inFlight) > 0 && d.last.Before(next) {
			d.last = next
		}
		d.blockedSince = time.Time{}
	}
	d.deliverDue()
}

// forget drops the connection and its in-flight segments once both ends are dead.
func (d *direction) forget() {
	if !d.from.dead || !d.to.dead {
		return
	}
	for _, c := range []*conn{d.from, d.to} {
		if c.out.timer != nil {
			c.out.timer.Stop()
			c.out.timer = nil
		}
		c.out.inFlight = nil
		delete(c.net.conns, c)
	}
}

// fail marks this end as failed. Data already received remains readable.
func (c *conn) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.dead = true
	if c.out.timer != nil {
		c.out.timer.Stop()
		c.out.timer = nil
	}
	c.out.inFlight = nil
	c.readDeadline.stop()
	c.writeDeadline.stop()
	c.readable.Broadcast()
	c.writable.Broadcast()
	c.out.forget()
}

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
}

// reset resets both ends at once.
func (c *conn) reset() {
	c.fail(syscall.ECONNRESET)
	c.peer.fail(syscall.ECONNRESET)
}

// abort fails this end because its owner is gone. If notify is set and the link is open, the peer gets
// a reset.
func (c *conn) abort(err error, notify bool) {
	if c.dead {
		return
	}
	c.out.deliverDue()
	c.dead, c.ready = true, nil
	notify = notify && !c.out.blocked()
	if !notify {
		c.fail(err)
		return
	}
	inFlight := c.out.inFlight
	c.fail(err)
	c.out.inFlight = inFlight
	c.out.send(segment{reset: true})
}

func (c *conn) Read(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		switch {
		case c.err != nil && (errors.Is(c.err, net.ErrClosed) || len(c.ready) == 0):
			return 0, c.opError("read", c.err)
		case c.readClosed:
			return 0, io.EOF
		case c.readDeadline.passed():
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case len(p) == 0:
			return 0, nil
		case len(c.ready) > 0:
			n := copy(p, c.ready)
			if c.ready = c.ready[n:]; len(c.ready) == 0 {
				c.ready = nil
			}
			c.peer.out.read(n)
			return n, nil
		case c.ended:
			return 0, io.EOF
		}
		c.readable.Wait()
	}
}

func (c *conn) Write(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	written := 0
	for {
		switch {
		case c.err != nil:
			return written, c.opError("write", c.err)
		case c.writeClosed:
			return written, c.opError("write", syscall.EPIPE)
		case c.writeDeadline.passed():
			return written, c.opError("write", os.ErrDeadlineExceeded)
		case len(p) == written:
			return written, nil
		}
		size := min(c.out.window-c.out.unacked, len(p)-written)
		if c.net.link(c.host, c.peer.host).Bandwidth > 0 {
			size = min(size, maxSegment)
		}
		if size <= 0 {
			c.writable.Wait()
			continue
		}
		c.out.unacked += size
		c.out.send(segment{data: append([]byte(nil), p[written:written+size]...)})
		written += size
	}
}

// Close closes both directions. As in TCP, closing with unread data resets the connection.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if errors.Is(c.err, net.ErrClosed) {
		return c.opError("close", net.ErrClosed)
	}
	c.peer.out.read(len(c.ready))
	unread := len(c.ready) > 0 && !c.out.blocked()
	c.ready = nil
	failed := c.err != nil
	inFlight := c.out.inFlight
	c.err = nil
	c.fail(net.ErrClosed)
	if failed {
		return nil
	}
	c.out.inFlight = inFlight
	switch {
	case unread:
		c.out.send(segment{reset: true})
	case !c.writeClosed:
		c.out.send(segment{fin: true})
	default:
		c.out.deliverDue()
	}
	return nil
}

// CloseWrite shuts down the writing side.
func (c *conn) CloseWrite() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.err != nil {
		return c.opError("close", c.err)
	}
	if !c.writeClosed {
		c.writeClosed = true
		c.out.send(segment{fin: true})
		c.writable.Broadcast()
	}
	return nil
}

// CloseRead shuts down the reading side.
func (c *conn) CloseRead() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.err != nil {
		return c.opError("close", c.err)
	}
	c.readClosed = true
	c.peer.out.read(len(c.ready))
	c.ready = nil
	c.readable.Broadcast()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, &c.readDeadline, &c.writeDeadline)
}

func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.readDeadline) }

func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeDeadline) }

func (c *conn) setDeadlines(t time.Time, affected ...*deadline) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if errors.Is(c.err, net.ErrClosed) {
		return c.opError("set", net.ErrClosed)
	}
	for _, d := range affected {
		d.set(t)
	}
	return nil
}

func (c *conn) opError(op string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: c.local.Network(), Source: c.local, Addr: c.remote, Err: err}
}
