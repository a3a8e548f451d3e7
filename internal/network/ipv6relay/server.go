package ipv6relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skep/internal/network/loopback"
)

const (
	dialTimeout = 10 * time.Second
	// maxDials limits the connections to one port that wait for their task, because each occupies a thread.
	maxDials    = 64
	acceptRetry = 100 * time.Millisecond
)

// server passes on the connections that the table gives it.
type server struct {
	// listener is nil, and port 0, if listen has failed.
	listener *net.TCPListener
	port     uint16
	targets  atomic.Pointer[map[netip.AddrPort]queue]
	// refusedBy receives the IDs of the containers that have not accepted a connection.
	refusedBy chan string
}

// queue is a target with the dials that are in progress.
type queue struct {
	target
	dials chan struct{}
}

func newServer() *server {
	s := &server{refusedBy: make(chan string, 1)}
	s.targets.Store(&map[netip.AddrPort]queue{})
	return s
}

func (s *server) listen(ctx context.Context) error {
	config := net.ListenConfig{Control: control(makeTransparent)}
	config.SetMultipathTCP(false)
	listener, err := config.Listen(ctx, "tcp6", "[::1]:0")
	if err != nil {
		return fmt.Errorf("open the relay's port: %w", err)
	}
	s.listener = listener.(*net.TCPListener)
	s.port = listener.Addr().(*net.TCPAddr).AddrPort().Port()
	return nil
}

// close ends no connection.
func (s *server) close() {
	if s.listener != nil {
		_ = s.listener.Close()
	}
}

func (s *server) setTargets(targets map[netip.AddrPort]target) {
	before, queues := *s.targets.Load(), map[netip.AddrPort]queue{}
	for address, to := range targets {
		queues[address] = before[address]
		if before[address].target != to {
			queues[address] = queue{target: to, dials: make(chan struct{}, maxDials)}
		}
	}
	s.targets.Store(&queues)
}

// serve returns after close, once all connections have ended. They end early if ctx is done.
func (s *server) serve(ctx context.Context) {
	if s.listener == nil {
		return
	}
	var connections sync.WaitGroup
	defer connections.Wait()
	for {
		visitor, err := s.listener.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // as without free descriptors
			<-time.After(acceptRetry)
			continue
		}
		connections.Go(func() {
			defer func() { _ = visitor.Close() }()
			if task := s.dial(ctx, visitor); task != nil {
				loopback.Splice(ctx, visitor, task)
			}
		})
	}
}

// dial connects to the task behind the address that a visitor has asked for. It returns nil if that fails.
func (s *server) dial(ctx context.Context, visitor *net.TCPConn) net.Conn {
	asked := visitor.LocalAddr().(*net.TCPAddr).AddrPort()
	queues := *s.targets.Load()
	to, found := queues[netip.AddrPortFrom(asked.Addr().WithZone(""), asked.Port())]
	if !found {
		to, found = queues[netip.AddrPortFrom(netip.IPv6Unspecified(), asked.Port())]
	}
	if !found {
		return nil
	}
	select {
	case to.dials <- struct{}{}:
		defer func() { <-to.dials }()
	case <-time.After(dialTimeout):
		return nil
	}
	conn, err := dialAs(ctx, visitor.RemoteAddr().(*net.TCPAddr).AddrPort().Addr(), to.target)
	if err == nil {
		return conn
	}
	select {
	case s.refusedBy <- to.containerID:
	default:
	}
	return nil
}
