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

	"skep/internal/access"
	"skep/internal/docker/dockerapi"
	"skep/internal/sys/unixsocket"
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
	server := &http.Server{
		Handler:           handler,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       withUnixUser,
		ReadHeaderTimeout: 5 * time.Minute, // like dockerd: clients may connect long before they send
		ErrorLog:          slog.NewLogLogger(n.cfg.Log.Handler(), slog.LevelWarn),
	}
	var serving sync.WaitGroup
	serving.Go(func() { handler.Run(ctx) })
	serve := func(l net.Listener) { n.serveDockerListener(ctx, server, l) }
	serving.Go(func() { serve(n.dockerAPI) })
	if extra := n.dockerAPI.extra; extra != nil {
		serving.Go(func() { serve(extra) })
	}
	stopRead := n.serveReadSocket(ctx, handler)
	return func() {
		cancel()
		stopRead()
		_ = server.Close()
		serving.Wait()
		_ = conn.Close()
	}, nil
}

func (n *node) serveDockerListener(ctx context.Context, server *http.Server, l net.Listener) {
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		n.cfg.Log.ErrorContext(ctx, "the Docker API server failed; restart swarmd", slog.Any("error", err))
	}
}

// newDockerHandler returns a Docker API over a connection to the control socket.
func (n *node) newDockerHandler(conn grpc.ClientConnInterface) *dockerapi.Handler {
	return dockerapi.New(dockerapi.Config{
		Conn: conn, Engine: n.cfg.Engine, Log: n.cfg.Log,
		Denied: func(ctx context.Context, action string, reason error) {
			if m := n.role.manager.Load(); m != nil {
				m.Denied(ctx, action, reason)
			}
		},
	})
}

// withUnixUser makes the Unix user at the other end of conn the caller of its requests.
func withUnixUser(ctx context.Context, conn net.Conn) context.Context {
	return access.With(ctx, access.Admin(cmp.Or(unixsocket.PeerOf(conn).User, "unknown")))
}
