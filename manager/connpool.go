package manager

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"skep/model"
	"skep/rpc"
)

// drainTimeout is how long in-flight requests to a removed member, such as a demoted leader, may
// take to finish.
const drainTimeout = 10 * time.Second

// peerPools holds one connection pool per manager address, shared by forwarded requests.
type peerPools struct {
	dial func(addr string) (*grpc.ClientConn, error)

	mu     sync.Mutex
	byAddr map[string]*connPool
	// retired pools are closed when their timer fires.
	retired map[*connPool]*time.Timer
	closed  bool
}

// get returns the pool for addr.
func (pp *peerPools) get(addr string) (grpc.ClientConnInterface, error) {
	pp.mu.Lock()
	defer pp.mu.Unlock()
	if pp.closed {
		return nil, model.Errorf(model.Unavailable, "connect to the manager at %s: this manager is stopping", addr)
	}
	if p := pp.byAddr[addr]; p != nil {
		return p, nil
	}
	if pp.byAddr == nil {
		pp.byAddr = map[string]*connPool{}
	}
	p := &connPool{dial: func() (*grpc.ClientConn, error) { return pp.dial(addr) }}
	pp.byAddr[addr] = p
	return p, nil
}

// retain retires every pool whose address is not in addrs.
func (pp *peerPools) retain(addrs map[string]bool) {
	pp.mu.Lock()
	defer pp.mu.Unlock()
	for addr, p := range pp.byAddr {
		if addrs[addr] {
			continue
		}
		delete(pp.byAddr, addr)
		if pp.retired == nil {
			pp.retired = map[*connPool]*time.Timer{}
		}
		pp.retired[p] = time.AfterFunc(drainTimeout, func() {
			pp.mu.Lock()
			delete(pp.retired, p)
			pp.mu.Unlock()
			p.close()
		})
	}
}

// close closes all pools and prevents new ones.
func (pp *peerPools) close() {
	pp.mu.Lock()
	defer pp.mu.Unlock()
	pp.closed = true
	for _, p := range pp.byAddr {
		p.close()
	}
	for p, timer := range pp.retired {
		timer.Stop()
		p.close()
	}
	pp.byAddr, pp.retired = nil, nil
}

// maxRequestsPerConn leaves headroom below the server's stream limit, because the server may
// release a stream slightly later than the client.
const maxRequestsPerConn = rpc.DefaultMaxStreams * 3 / 4

// connPool is a set of connections to one manager that grows on demand and never shrinks. One
// connection is not enough: forwarded agent sessions hold thousands of streams, and a request on
// a full connection would block until a session closed.
type connPool struct {
	dial func() (*grpc.ClientConn, error)

	mu     sync.Mutex
	conns  []*pooledConn
	closed bool
}

// pooledConn is a connection and its number of in-flight requests.
type pooledConn struct {
	*grpc.ClientConn
	requests int
}

// acquire returns the least loaded connection. The caller must call release when its request
// finishes.
func (p *connPool) acquire() (conn *pooledConn, release func(), err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, nil, model.Errorf(model.Unavailable, "connect to another manager: it is no longer a member")
	}
	for _, c := range p.conns {
		if conn == nil || c.requests < conn.requests {
			conn = c
		}
	}
	if conn == nil || conn.requests >= maxRequestsPerConn {
		c, err := p.dial()
		if err != nil {
			return nil, nil, err
		}
		conn = &pooledConn{ClientConn: c}
		p.conns = append(p.conns, conn)
	}
	conn.requests++
	return conn, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		conn.requests--
	}, nil
}

// Invoke implements grpc.ClientConnInterface.
func (p *connPool) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	conn, release, err := p.acquire()
	if err != nil {
		return err
	}
	defer release()
	return conn.Invoke(ctx, method, args, reply, opts...)
}

// NewStream implements grpc.ClientConnInterface. The stream counts as in flight until ctx is
// done.
func (p *connPool) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	conn, release, err := p.acquire()
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, release)
	return conn.NewStream(ctx, desc, method, opts...)
}

func (p *connPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.conns {
		_ = c.Close()
	}
}
