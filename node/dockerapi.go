package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/docker/dockerapi"
	"skep/rpc/unixsocket"
	"skep/store"
)

// serveDockerAPI serves the Docker Engine API until stop is called. The handler is a
// client of the control socket, so it follows the node through unlocking and role changes.
func (n *node) serveDockerAPI(ctx context.Context) (stop func(), err error) {
	if n.dockerAPI, err = listenDockerAPI(n.cfg); err != nil {
		return nil, err
	}
	conn, err := n.socket.dial()
	if err != nil {
		return nil, errors.Join(err, n.dockerAPI.Close())
	}
	handler := n.newDockerHandler(conn)
	// Requests are served during shutdown. Canceling this context ends hijacked connections.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { handler.Run(ctx) })
	gated := n.behindPluginGate(handler)
	stopFull := n.serveDockerSocket(ctx, n.dockerAPI, &http.Server{
		Handler: gated, ConnContext: withUnixUser,
		ReadHeaderTimeout: 5 * time.Minute, // like dockerd: clients may connect long before they send
	})
	stopRead := n.serveReadSocket(ctx, gated)
	return func() {
		cancel()
		stopRead()
		stopFull()
		running.Wait()
		_ = conn.Close()
	}, nil
}

// serveDockerSocket runs server on the listeners of socket until stop is called. Requests inherit ctx.
func (n *node) serveDockerSocket(ctx context.Context, socket *dockerSocket, server *http.Server) (stop func()) {
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	server.ErrorLog = slog.NewLogLogger(n.cfg.Log.Handler(), slog.LevelWarn)
	var serving sync.WaitGroup
	for _, l := range []net.Listener{socket, socket.extra} {
		if l == nil {
			continue
		}
		serving.Go(func() {
			if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				n.cfg.Log.ErrorContext(ctx, "the Docker API server failed; restart swarmd", slog.Any("error", err))
			}
		})
	}
	return func() {
		_ = server.Close()
		serving.Wait()
	}
}

// newDockerHandler returns a Docker API over a connection to the control socket.
func (n *node) newDockerHandler(conn grpc.ClientConnInterface) *dockerapi.Handler {
	return dockerapi.New(dockerapi.Config{
		Conn: conn, Engine: n.cfg.Engine, Log: n.cfg.Log,
		UsesNftables: func() bool { return n.engine != nil && n.engine.Backend() == skep.HostNetwork_NFTABLES },
		Store: func() *store.Store {
			if m := n.role.manager.Load(); m != nil {
				return m.Store()
			}
			return nil
		},
		Denied: func(ctx context.Context, action string, reason error) {
			if m := n.role.manager.Load(); m != nil {
				m.Denied(ctx, action, reason)
			}
		},
		Accessed: func(ctx context.Context, action, detail string) {
			if m := n.role.manager.Load(); m != nil { // otherwise the user port is closed
				m.Accessed(ctx, action, detail)
			}
		},
	})
}

// withUnixUser makes the Unix user at the other end of conn the caller of its requests.
func withUnixUser(ctx context.Context, conn net.Conn) context.Context {
	return rights.With(withProcess(ctx, conn), rights.Admin(cmp.Or(unixsocket.PeerOf(conn).User, "unknown")))
}

// withProcess tells the Docker API and its gate which process is at the other end of conn.
func withProcess(ctx context.Context, conn net.Conn) context.Context {
	peer := unixsocket.PeerOf(conn)
	return dockerapi.WithConnection(context.WithValue(ctx, privilegedKey{}, peer.Privileged), peer.PID)
}
