package rpc

import (
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// deadlineListener is a listener whose Accept can be interrupted.
type deadlineListener interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Loan lets a server use a listener temporarily. Close interrupts Accept but leaves the
// underlying listener open.
type Loan struct {
	*trackingListener
	from deadlineListener
}

// Lend wraps a listener created by this package. l must not be used until Return.
func Lend(l net.Listener) (*Loan, error) {
	from, ok := l.(deadlineListener)
	if !ok {
		return nil, fmt.Errorf("lend listener: %T does not support deadlines", l)
	}
	return &Loan{trackingListener: newTrackingListener(&lent{deadlineListener: from}), from: from}, nil
}

// Return makes the underlying listener usable again. Call it after the server has stopped.
func (l *Loan) Return() error { return l.from.SetDeadline(time.Time{}) }

type lent struct {
	deadlineListener
	closed atomic.Bool
}

func (l *lent) Accept() (net.Conn, error) {
	conn, err := l.deadlineListener.Accept()
	if !l.closed.Load() {
		return conn, err
	}
	if err == nil {
		_ = conn.Close() // the client will retry and reach the next server
	}
	return nil, net.ErrClosed
}

// Close interrupts a pending Accept.
func (l *lent) Close() error {
	l.closed.Store(true)
	return l.SetDeadline(time.Unix(1, 0))
}
