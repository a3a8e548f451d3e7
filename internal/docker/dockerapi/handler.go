package dockerapi

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"runtime"
	"sync/atomic"
	"unicode/utf8"

	"github.com/moby/moby/client/pkg/versions"
	"google.golang.org/grpc"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/engine/convert"
	"skep/internal/sys/version"
	"skep/store"
)

// The supported API versions. The maximum is that of the github.com/moby/moby/api module.
const (
	minAPIVersion = "1.24"
	maxAPIVersion = "1.57"
)

var versionPrefix = regexp.MustCompile(`^/v([0-9.]+)/`)

// Config configures a Handler.
type Config struct {
	// Conn is a connection to the node's control socket.
	Conn grpc.ClientConnInterface
	// Engine is the path of the local Docker Engine's socket, or empty if there is none.
	Engine string
	// UsesNftables, if set, reports whether that engine has the nftables backend.
	UsesNftables func() bool
	// Store, if set, returns the store of the node's manager, or nil on a worker. Traefik's routes come from it.
	Store func() *store.Store
	// Denied, if set, receives the requests that are refused without a gRPC call.
	Denied func(ctx context.Context, action string, reason error)
	// Accessed, if set, receives the requests of users before they go to the engine, apart from routine reads.
	Accessed func(ctx context.Context, action, detail string)
	// Log is the logger. Nil discards logs.
	Log *slog.Logger
}

// Handler serves the Docker Engine API. Streams and hijacked connections end when their request's
// context is canceled.
type Handler struct {
	conn    grpc.ClientConnInterface
	control api.ControlClient
	local   skep.LocalClient
	engine  *engine // nil if there is none
	history *eventHistory
	denied  func(ctx context.Context, action string, reason error)
	log     *slog.Logger

	store     func() *store.Store
	cgroupsOf func(pid int) string
	balances  func() bool // whether virtual IPs work on this host
	lastPoll  *atomic.Pointer[poll]
	resolver  *hostResolver

	mux, restricted *http.ServeMux
}

// New returns a handler. The caller must also call Run.
func New(cfg Config) *Handler {
	conn := rights.Conn{ClientConnInterface: cfg.Conn}
	h := &Handler{
		conn:    conn,
		control: api.NewControlClient(conn),
		local:   skep.NewLocalClient(conn),
		history: newEventHistory(),
		denied:  cfg.Denied,
		log:     cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),

		store:     cfg.Store,
		cgroupsOf: cgroupsOf,
		balances:  func() bool { return hasIPVS() || cfg.UsesNftables != nil && cfg.UsesNftables() },
		lastPoll:  new(atomic.Pointer[poll]),
		resolver:  newHostResolver(),
	}
	if cfg.Engine != "" {
		h.engine = newEngine(cfg.Engine, h.log)
		h.engine.accessed = cfg.Accessed
	}
	h.mux = h.newMux()
	withoutEngine := *h
	withoutEngine.engine = nil
	h.restricted = withoutEngine.newMux()
	return h
}

// Run records swarm events until ctx is canceled, then closes idle connections to the engine.
func (h *Handler) Run(ctx context.Context) {
	h.history.record(ctx, h.conn, h.log)
	if h.engine != nil {
		h.engine.transport.CloseIdleConnections()
	}
}

// A route returns an error only if it has not started its response.
type route func(http.ResponseWriter, *http.Request) error

func (h *Handler) routes() map[string]route {
	return map[string]route{
		"GET /_ping":                  h.ping,
		"GET /version":                h.getVersion,
		"GET /info":                   h.getInfo,
		"GET /events":                 h.streamEvents,
		"GET /distribution/{path...}": h.inspectDistribution,

		"GET /swarm":           h.inspectSwarm,
		"POST /swarm/update":   h.updateSwarm,
		"GET /swarm/unlockkey": h.getUnlockKey,
		"POST /swarm/unlock":   h.unlockSwarm,
		"POST /swarm/init":     refuseInit,
		"POST /swarm/join":     refuseJoin,
		"POST /swarm/leave":    refuseLeave,

		"GET /nodes":              h.listNodes,
		"GET /nodes/{id}":         inspect(h.findNode, convert.Node),
		"POST /nodes/{id}/update": h.updateNode,
		"DELETE /nodes/{id}":      h.removeNode,

		"GET /services":              h.listServices,
		"POST /services/create":      h.createService,
		"GET /services/{id}":         h.inspectService,
		"GET /services/{id}/logs":    h.serviceLogs,
		"POST /services/{id}/update": h.updateService,
		"DELETE /services/{id}":      h.removeService,

		"GET /tasks":           h.listTasks,
		"GET /tasks/{id}":      inspect(h.findTask, convert.Task),
		"GET /tasks/{id}/logs": h.taskLogs,

		"GET /secrets":              h.listSecrets,
		"POST /secrets/create":      h.createSecret,
		"GET /secrets/{id}":         inspect(h.findSecret, convert.Secret),
		"POST /secrets/{id}/update": h.updateSecret,
		"DELETE /secrets/{id}":      h.removeSecret,

		"GET /configs":              h.listConfigs,
		"POST /configs/create":      h.createConfig,
		"GET /configs/{id}":         inspect(h.findConfig, convert.Config),
		"POST /configs/{id}/update": h.updateConfig,
		"DELETE /configs/{id}":      h.removeConfig,

		"GET /networks":         h.listNetworks,
		"GET /networks/{$}":     h.listNetworks,
		"POST /networks/create": h.createNetwork,
		"POST /networks/prune":  h.pruneNetworks,
		"GET /networks/{id}":    h.inspectNetwork,
		"DELETE /networks/{id}": h.removeNetwork,

		"GET /volumes":         h.listVolumes,
		"POST /volumes/create": h.createVolume,
		"GET /volumes/{id}":    h.inspectVolume,
		"PUT /volumes/{id}":    h.updateVolume,
		"DELETE /volumes/{id}": h.removeVolume,

		"/": h.passThrough,
	}
}

// ServeHTTP moves the API version from the path to the context and routes the request.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Api-Version", maxAPIVersion)
	w.Header().Set("Ostype", runtime.GOOS)
	w.Header().Set("Server", "Skep/"+version.Number)
	var prefix, inPath string
	if m := versionPrefix.FindStringSubmatch(r.URL.Path); m != nil {
		prefix, inPath = "/v"+m[1], m[1]
	}
	r = r.WithContext(context.WithValue(r.Context(), versionKey{}, inPath))
	requested := apiVersion(r.Context())
	_, err := url.ParseQuery(r.URL.RawQuery)
	switch {
	case versions.LessThan(requested, minAPIVersion):
		reject(w, r, invalid("client version %s is too old. Minimum supported API version is %s", requested, minAPIVersion))
	case versions.GreaterThan(requested, maxAPIVersion):
		reject(w, r, invalid("client version %s is too new. Maximum supported API version is %s", requested, maxAPIVersion))
	case err != nil: // URL.Query would silently drop the parameter
		reject(w, r, invalid("invalid query string: %v", err))
	case !utf8.ValidString(r.URL.Path):
		reject(w, r, invalid("the path is not valid UTF-8"))
	default:
		http.StripPrefix(prefix, h.muxFor(rights.From(r.Context()))).ServeHTTP(w, r)
	}
}

type versionKey struct{}

// pathVersion returns the API version in the path of the request that ctx belongs to, or "".
func pathVersion(ctx context.Context) string { return ctx.Value(versionKey{}).(string) }

// apiVersion is like pathVersion, but defaults to the newest version.
func apiVersion(ctx context.Context) string { return cmp.Or(pathVersion(ctx), maxAPIVersion) }

func (h *Handler) passThrough(w http.ResponseWriter, r *http.Request) error {
	if err := h.admit(r, rights.Admins); err != nil {
		return err
	}
	if h.engine == nil {
		return serveWithoutEngine(w, r)
	}
	return h.engine.forward(w, r)
}
