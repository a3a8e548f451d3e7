package rpc

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"
)

const (
	// MaxReceive is the maximum size of a request message, in bytes.
	MaxReceive = 4 << 20
	// DefaultMaxStreams bounds the concurrent streams of one connection.
	DefaultMaxStreams = 256
	// localMaxStreams is higher because one control socket connection may carry the log and
	// event streams of many Docker API clients.
	localMaxStreams = 16384

	// TLS and control socket connections already buffer reads. Idle connections return their
	// write buffer to a pool.
	readBuffer  = 0
	writeBuffer = 16 << 10
	// The control socket has few connections, and carries the data of exec to this machine's own node.
	localWriteBuffer = 128 << 10
	// Flow control windows per stream and per connection. They are static because gRPC's
	// dynamic sizing sends a ping after almost every small message.
	streamWindow, window = 1 << 20, 4 << 20
	// connectTimeout limits the TLS and HTTP/2 handshakes.
	connectTimeout = 20 * time.Second
	// An idle connection is pinged after keepaliveTime, and closed if the peer does not respond
	// within keepaliveTimeout. This only frees resources; heartbeats decide whether a node is
	// down. Shorter times would ping every node of a large swarm between its heartbeats, and
	// drop healthy connections when either side is overloaded.
	keepaliveTime    = time.Minute
	keepaliveTimeout = 30 * time.Second
	// clientPings is the minimum interval between client pings.
	clientPings = 2 * time.Second
)

// Config configures a server.
type Config struct {
	// Credentials serve TLS connections: ca.Identity.ServerCredentials for the
	// remote port, LocalCredentials for the unix socket. Required.
	Credentials credentials.TransportCredentials
	// Authorizer looks up remote callers. Required unless every caller is local.
	Authorizer Authorizer
	// Local returns the identity of control socket callers; the server sets its Local field. If
	// nil, those callers are anonymous.
	Local func() Identity
	// Addr is this manager's advertised address, sent with forwarded requests.
	Addr string
	// Leadership routes requests. If nil, all requests are handled locally.
	Leadership Leadership
	// Gate, if set, drains requests on shutdown. Servers may share one.
	Gate *Gate
	// Screen, if set, may refuse a request before it is handled or forwarded. When a stream opens,
	// it is called with an empty request.
	Screen func(request proto.Message) error
	// Guard applies the rights of users. Without it, only admins are served.
	Guard Guard
	// Heard, if set, is called with the node ID of each authorized request that the leader
	// serves, before the request waits in any queue. It must not block.
	Heard func(nodeID string)
	// Refused, if set, is called on the leader when a node that has a valid certificate but is not
	// a member asks for a session. The hostname is the caller's own claim. It must not block.
	Refused func(caller Identity, hostname string)
	// Unknown returns the error for unregistered methods. The default is Unimplemented.
	Unknown func(fullMethod string) error
	// MaxStreams bounds the concurrent streams of one connection; 0 is DefaultMaxStreams,
	// or a much higher limit if Local is set.
	MaxStreams uint32
	// Now is the clock for certificate expiry. The default is time.Now.
	Now func() time.Time
	// Log, if set, receives handler errors at debug level and panics at error level.
	Log *slog.Logger
	// Metrics, if set, counts requests. Servers may share one.
	Metrics *Metrics
}

// server is the interceptors' state.
type server struct {
	cfg        Config
	methods    map[string]*method
	revoker    *revoker
	forwarding atomic.Int64 // number of streams being forwarded
	codec      frameCodec
	queue      *sessionQueue
	// unregistered holds the metrics of all unregistered methods.
	unregistered method
}

// NewServer returns a server with the services that register adds. It fails if a method has
// no authorization rule or no route. The server's Stop method waits for handlers.
func NewServer(cfg Config, register ...func(grpc.ServiceRegistrar)) (*grpc.Server, error) {
	if cfg.Credentials == nil {
		return nil, errors.New("new server: no credentials")
	}
	if cfg.Authorizer == nil && cfg.Local == nil {
		return nil, errors.New("new server: no authorizer")
	}
	if cfg.Authorizer == nil {
		cfg.Authorizer = denyAll{}
	}
	if cfg.MaxStreams == 0 {
		cfg.MaxStreams = DefaultMaxStreams
		if cfg.Local != nil {
			cfg.MaxStreams = localMaxStreams
		}
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &server{
		cfg: cfg, methods: make(map[string]*method), revoker: newRevoker(cfg.Authorizer), codec: newFrameCodec(), queue: newSessionQueue(),
		unregistered: method{service: "unknown", name: "unknown"},
	}
	writeBufferSize := writeBuffer
	if cfg.Local != nil {
		writeBufferSize = localWriteBuffer
	}
	g := grpc.NewServer(
		grpc.Creds(newHandshakeLimiter(&expiringCredentials{TransportCredentials: cfg.Credentials, now: cfg.Now})),
		grpc.InTapHandle(s.tap),
		grpc.ForceServerCodecV2(s.codec),
		grpc.MaxRecvMsgSize(MaxReceive),
		grpc.MaxConcurrentStreams(cfg.MaxStreams),
		grpc.ReadBufferSize(readBuffer),
		grpc.WriteBufferSize(writeBufferSize),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(window),
		grpc.ConnectionTimeout(connectTimeout),
		grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: clientPings, PermitWithoutStream: true}),
		grpc.UnknownServiceHandler(s.unknown),
		grpc.UnaryInterceptor(s.serveUnary),
		grpc.StreamInterceptor(s.serveStream),
	)
	for _, r := range register {
		r(g)
	}
	services := g.GetServiceInfo()
	names := make([]string, 0, len(services))
	for name := range services {
		names = append(names, name)
	}
	slices.Sort(names) // for a deterministic error
	var errs []error
	for _, name := range names {
		methods, err := methodsOf(name)
		errs = append(errs, err)
		for _, m := range methods {
			s.methods[m.full] = m
		}
	}
	if err := errors.Join(errs...); err != nil {
		g.Stop()
		return nil, fmt.Errorf("new server: %w", err)
	}
	return g, nil
}
