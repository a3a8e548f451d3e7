package node

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/health/dashboard"
)

func (c Config) dashboardEndpoint() dashboard.Endpoint {
	return dashboard.Endpoint{Addr: c.ListenUI, CertFile: c.UICert, KeyFile: c.UIKey}
}

func (n *node) dashboardConfig(conn grpc.ClientConnInterface) dashboard.Config {
	return dashboard.Config{Conn: conn, Now: n.cfg.Now, Log: n.cfg.Log, Manager: func() dashboard.Manager {
		if m := n.role.manager.Load(); m != nil {
			return m
		}
		return nil
	}}
}

// dashboardPages returns the function that registers the dashboard for 'swarmctl ui open'. Its pages end with ctx.
func (n *node) dashboardPages(ctx context.Context, conn grpc.ClientConnInterface) func(grpc.ServiceRegistrar) {
	return func(r grpc.ServiceRegistrar) {
		skep.RegisterDashboardPagesServer(r, dashboard.NewPages(ctx, n.dashboardConfig(conn)))
	}
}

// serveDashboard serves the dashboard, if one is configured, until stop is called. It follows the
// node through unlocking and role changes.
func (n *node) serveDashboard(ctx context.Context) (stop func(), err error) {
	if n.cfg.ListenUI == "" {
		return func() {}, nil
	}
	listener, err := n.cfg.dashboardEndpoint().Listen(ctx, n.cfg.Log)
	if err != nil {
		return nil, err
	}
	conn, err := n.socket.dial()
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	n.dashboardURL = listener.URL()
	n.cfg.Log.InfoContext(ctx, "serving the dashboard; log in with 'swarmctl ui token'", slog.String("url", n.dashboardURL))
	server := dashboard.New(n.dashboardConfig(conn))
	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(ctx, listener); err != nil {
			n.cfg.Log.ErrorContext(ctx, "the dashboard failed; restart swarmd", slog.Any("error", err))
		}
	})
	return func() {
		cancel()
		serving.Wait()
		_ = conn.Close()
	}, nil
}
