package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"skep/internal/sys/escape"
)

// startHTTP serves the configured metrics and debug addresses until stop is called.
func (n *node) startHTTP(ctx context.Context) (stop func(), err error) {
	if err := n.registerHostMetrics(); err != nil {
		return nil, fmt.Errorf("register metrics: %w", err)
	}
	stopMetrics, err := n.serveHTTP(ctx, "--listen-metrics", n.cfg.ListenMetrics, n.monitoringHandler())
	if err != nil {
		return nil, err
	}
	stopDebug, err := n.serveHTTP(ctx, "--listen-debug", n.cfg.ListenDebug, debugHandler())
	if err != nil {
		stopMetrics()
		return nil, err
	}
	return func() { stopMetrics(); stopDebug() }, nil
}

// serveHTTP serves handler on addr, unless addr is empty, until stop is called.
func (n *node) serveHTTP(ctx context.Context, flag, addr string, handler http.Handler) (stop func(), err error) {
	if addr == "" {
		return func() {}, nil
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listen on %s: %w; choose another address with %s", addr, err, flag)
	}
	server := &http.Server{Handler: handler, ReadHeaderTimeout: 5 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			n.cfg.Log.ErrorContext(ctx, "an HTTP server failed; restart swarmd", slog.String("flag", flag), slog.Any("error", err))
		}
	})
	return func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}

// monitoringHandler serves the metrics and the liveness and readiness probes.
func (n *node) monitoringHandler() http.Handler {
	mux := http.NewServeMux()
	if n.cfg.Metrics != nil {
		// One invalid series must not hide all the others.
		mux.Handle("GET /metrics", promhttp.HandlerFor(n.cfg.Metrics, promhttp.HandlerOpts{
			ErrorHandling: promhttp.ContinueOnError, ErrorLog: slog.NewLogLogger(n.cfg.Log.Handler(), slog.LevelWarn),
		}))
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if why := n.notReadyReason(); why != "" {
			http.Error(w, escape.Line(why), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}

// debugHandler serves pprof without /cmdline, which could reveal keys and tokens.
func debugHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
