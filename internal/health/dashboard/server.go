package dashboard

import (
	"context"
	"embed"
	"errors"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"
	"google.golang.org/grpc"

	"skep/api"
	"skep/internal/access/uitoken"
	"skep/rpc"
	"skep/store"
)

//go:embed assets templates
var files embed.FS

const (
	contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	// catchUpTimeout is how long an unknown token waits for this replica to catch up with the leader.
	catchUpTimeout = 2 * time.Second
	// shutdownTimeout is how long a stopping server waits for its handlers.
	shutdownTimeout = time.Second
)

var errNoManager = errors.New("this node is not running a manager: it is a worker, locked, or still starting; use the dashboard of another manager")

// Manager is the part of a running manager that the dashboard reads.
type Manager interface {
	Store() *store.Store
	Leadership() rpc.Leadership
	Members() []*api.RaftMember
}

// Config configures a Server. All fields are required.
type Config struct {
	// Manager returns the node's manager, or nil while it runs none.
	Manager func() Manager
	// Conn is the node's control socket, for what the leader or other nodes must answer.
	Conn grpc.ClientConnInterface
	Now  func() time.Time
	Log  *slog.Logger
}

// Server serves the dashboard.
type Server struct {
	cfg Config
	// current renders the pages while there is a leader, and lastKnown otherwise.
	current, lastKnown *template.Template
	// summary is the most recent summary. summarizing lets concurrent requests share its computation.
	summary     atomic.Pointer[summary]
	summarizing singleflight.Group
}

// New returns a server.
func New(cfg Config) *Server {
	return &Server{cfg: cfg, current: parseTemplates(true), lastKnown: parseTemplates(false)}
}

func parseTemplates(hasLeader bool) *template.Template {
	funcs := template.FuncMap{"hasLeader": func() bool { return hasLeader }}
	return template.Must(template.New("").Funcs(funcs).ParseFS(files, "templates/*.html"))
}

// Serve serves l until ctx is done, and closes it.
func (s *Server) Serve(ctx context.Context, l *Listener) error {
	server := &http.Server{
		Handler:           s.handler(l.servesHost),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    64 << 10,
		// Anyone who can connect can cause these errors.
		ErrorLog: slog.NewLogLogger(s.cfg.Log.Handler(), slog.LevelDebug),
	}
	defer func() { _ = server.Close() }()
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	_ = server.Shutdown(grace) // Close disconnects the remaining clients
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Server) handler(servesHost func(string) bool) http.Handler {
	mux := http.NewServeMux()
	for pattern, build := range map[string]pageBuilder{
		"/{$}":           s.overviewPage,
		"/services":      s.servicesPage,
		"/services/{id}": s.servicePage,
		"/stacks/{name}": s.stackPage,
		"/nodes":         s.nodesPage,
		"/nodes/{id}":    s.nodePage,
		"/tasks/{id}":    s.taskPage,
		"/search":        s.searchPage,
	} {
		mux.HandleFunc("GET "+pattern, func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, files, "assets/shell.html") })
		mux.Handle("GET /data"+pattern, s.requireToken(func(w http.ResponseWriter, r *http.Request) { s.servePage(w, r, build) }))
	}
	mux.Handle("GET /data/logs", s.requireToken(s.serveLogs))
	mux.Handle("GET /assets/{file}", http.FileServerFS(files))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		if !servesHost(r.Host) {
			http.Error(w, "The dashboard is not served under this host name. Use localhost, or a name in its TLS certificate.", http.StatusMisdirectedRequest)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// authorize checks the request's token against the local replica, unless swarmctl has relayed the request and checked its own.
func (s *Server) authorize(r *http.Request) (Manager, error) {
	m := s.cfg.Manager()
	if m == nil {
		return nil, errNoManager
	}
	snapshot := m.Store().Read()
	if snapshot.Clusters.Len() == 0 {
		return nil, errNoManager // the token may be in the part of the log that is not applied yet
	}
	if loggedIn, relayed := r.Context().Value(relayedLogin{}).(bool); relayed {
		if !loggedIn {
			return nil, errNotLoggedIn
		}
		return m, nil
	}
	return m, uitoken.Verify(snapshot, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), s.cfg.Now())
}

func (s *Server) requireToken(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m, err := s.authorize(r)
		if errors.Is(err, uitoken.ErrUnknown) {
			// The token may be newer than this replica.
			ctx, cancel := context.WithTimeout(r.Context(), catchUpTimeout)
			defer cancel()
			if m.Leadership().ReadBarrier(ctx) != nil {
				http.Error(w, "this manager does not know the token and cannot reach a leader; run 'swarmctl cluster health'", http.StatusServiceUnavailable)
				return
			}
			_, err = s.authorize(r)
		}
		switch {
		case err == nil:
			next(w, r)
		case errors.Is(err, errNoManager):
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		default:
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, err.Error(), http.StatusUnauthorized)
		}
	}
}
