package rpc

import (
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"skep/model"
)

// handshakesPerPeer limits concurrent handshakes per IP address, so that a client with many
// silent connections delays only itself.
const handshakesPerPeer = 64

// handshakeLimiter limits concurrent TLS handshakes per peer, and their total CPU use. Many
// nodes connect at once after a failover.
type handshakeLimiter struct {
	credentials.TransportCredentials
	cpu Turns

	mu    sync.Mutex
	peers map[string]*peerSlots
}

// peerSlots is the handshake semaphore of one IP address.
type peerSlots struct {
	free  chan struct{}
	users int // running and waiting handshakes; guarded by handshakeLimiter.mu
}

func newHandshakeLimiter(c credentials.TransportCredentials) *handshakeLimiter {
	return &handshakeLimiter{TransportCredentials: c, cpu: NewTurns(), peers: make(map[string]*peerSlots)}
}

func (p *handshakeLimiter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	addr := raw.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		addr = host
	}
	t := p.enter(addr)
	defer p.leave(addr, t)
	timer := time.NewTimer(connectTimeout)
	defer timer.Stop()
	select {
	case t.free <- struct{}{}:
	case <-timer.C:
		return nil, nil, model.Errorf(model.Exhausted, "too many concurrent handshakes from %s", addr)
	}
	defer func() { <-t.free }()
	throttled := throttle(raw, p.cpu)
	defer throttled.end()
	conn, info, err := p.TransportCredentials.ServerHandshake(throttled)
	if err != nil {
		return nil, nil, fmt.Errorf("connection from %s: %w", addr, err)
	}
	return conn, info, nil
}

// Clone returns p, so that clones share its limits.
func (p *handshakeLimiter) Clone() credentials.TransportCredentials { return p }

func (p *handshakeLimiter) enter(addr string) *peerSlots {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.peers[addr]
	if t == nil {
		t = &peerSlots{free: make(chan struct{}, handshakesPerPeer)}
		p.peers[addr] = t
	}
	t.users++
	return t
}

func (p *handshakeLimiter) leave(addr string, t *peerSlots) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t.users--; t.users == 0 {
		delete(p.peers, addr)
	}
}
