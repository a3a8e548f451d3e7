package userport

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"skep/internal/access/rights"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	grpcProtocol = "h2"
	// idleTimeout is how long a Docker client may take to send its next request.
	idleTimeout = 5 * time.Minute
)

// Manager is what a port serves. All fields are required.
type Manager struct {
	Store      *store.Store
	Leadership rpc.Leadership
	// Advertised is the manager's "host:port" for other nodes.
	Advertised string
	// GRPC must have been created with Credentials. Serve stops it.
	GRPC *grpc.Server
	// Docker finds the user in the request's context. Reject answers a request in its place.
	Docker http.Handler
	Reject func(http.ResponseWriter, *http.Request, error)
	// Denied is told of each connection by a user who was removed or has expired.
	Denied func(ctx context.Context, action string, reason error)
}

// serving is one call of Serve.
type serving struct {
	Manager
	ctx          context.Context
	grpc, docker *queue
	log          *slog.Logger
}

// Serve serves m until ctx is canceled.
func (p *Port) Serve(ctx context.Context, m Manager) {
	addr := p.cfg.Listener.Addr()
	s := &serving{Manager: m, ctx: ctx, grpc: newQueue(addr), docker: newQueue(addr), log: p.cfg.Log}
	docker := &http.Server{
		Handler: http.HandlerFunc(s.serveDocker),
		ConnContext: func(_ context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, sessionKey{}, c)
		},
		ReadHeaderTimeout: idleTimeout, IdleTimeout: idleTimeout,
		ErrorLog: slog.NewLogLogger(p.cfg.Log.Handler(), slog.LevelWarn),
	}
	var servers sync.WaitGroup
	defer servers.Wait()
	// A queue fails only when it is closed.
	servers.Go(func() { _ = m.GRPC.Serve(s.grpc) })
	servers.Go(func() { _ = docker.Serve(s.docker) })
	p.serving.Store(s)
	<-ctx.Done()
	p.serving.Store(nil)
	_ = docker.Close()
	m.GRPC.Stop()
}

// catchUp waits until the store has every user that the leader has.
func (s *serving) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rpc.LeaderWait)
	defer cancel()
	if s.Leadership.ReadBarrier(ctx) != nil {
		return model.Errorf(model.Unavailable, "this manager cannot check users, because it has no leader: "+
			"try another manager, or use ssh or the control socket")
	}
	return nil
}

type sessionKey struct{}

func (s *serving) serveDocker(w http.ResponseWriter, r *http.Request) {
	caller, err := r.Context().Value(sessionKey{}).(*session).caller()
	if err != nil {
		w.Header().Set("Connection", "close")
		s.Reject(w, r, err)
		return
	}
	s.Docker.ServeHTTP(w, r.WithContext(rights.With(r.Context(), caller)))
}

// Credentials returns the credentials of Manager.GRPC, which accept only the connections of a Port.
func Credentials() credentials.TransportCredentials {
	return sessionCredentials{insecure.NewCredentials()}
}

type sessionCredentials struct {
	credentials.TransportCredentials
}

func (sessionCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	addr, ok := conn.RemoteAddr().(sessionAddr)
	if !ok {
		return nil, nil, errors.New("the connection is not authenticated")
	}
	secure := credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}
	return conn, rights.Peer{CommonAuthInfo: secure, Caller: addr.session.caller}, nil
}

// queue is a listener for connections that are already accepted.
type queue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newQueue(addr net.Addr) *queue {
	return &queue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (q *queue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *queue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

func (q *queue) Addr() net.Addr { return q.addr }
