package rpc

import (
	"fmt"
	"net"
	"sync"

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
	cpu *handshakeSlots

	mu    sync.Mutex
	peers map[string]*peerSlots
}

// peerSlots is the handshake semaphore of one IP address.
type peerSlots struct {
	handshakeSlots
	users int // running and waiting handshakes; guarded by handshakeLimiter.mu
}

func newHandshakeLimiter(c credentials.TransportCredentials) *handshakeLimiter {
	return &handshakeLimiter{TransportCredentials: c, cpu: &handshakeSlots{free: cpuSlots()}, peers: make(map[string]*peerSlots)}
}

func (l *handshakeLimiter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	addr := remoteHost(raw)
	t := l.enter(addr)
	defer l.leave(addr, t)
	if !t.acquire() {
		return nil, nil, model.Errorf(model.Exhausted, "too many concurrent handshakes from %s", addr)
	}
	defer t.release()
	throttled := &throttledConn{Conn: raw, cpu: l.cpu}
	defer throttled.end()
	conn, info, err := l.TransportCredentials.ServerHandshake(throttled)
	if err != nil {
		return nil, nil, fmt.Errorf("connection from %s: %w", addr, err)
	}
	return conn, info, nil
}

// Clone returns l, so that clones share its limits.
func (l *handshakeLimiter) Clone() credentials.TransportCredentials { return l }

func (l *handshakeLimiter) enter(addr string) *peerSlots {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.peers[addr]
	if t == nil {
		t = &peerSlots{free: handshakesPerPeer}
		l.peers[addr] = t
	}
	t.users++
	return t
}

func (l *handshakeLimiter) leave(addr string, t *peerSlots) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.users--; t.users == 0 {
		delete(l.peers, addr)
	}
}
