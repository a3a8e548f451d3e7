package client

import (
	"context"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"skep/api"
	"skep/api/skep"
)

const (
	// Timeouts for the TCP connection and the TLS handshake.
	dialTimeout      = 5 * time.Second
	handshakeTimeout = 15 * time.Second
	// TLS connections buffer what they read, so gRPC does not.
	secureReadBuffer = 0
	// Nodes mostly send small messages.
	secureWriteBuffer = 4 << 10
	// Static flow control windows per stream and per connection, as in package rpc.
	streamWindow, window = 1 << 20, 4 << 20
)

// Clients holds a client for each service, all on one connection.
type Clients struct {
	Control           api.ControlClient
	Watch             api.WatchClient
	Logs              api.LogsClient
	LogBroker         api.LogBrokerClient
	Dispatcher        api.DispatcherClient
	ResourceAllocator api.ResourceAllocatorClient
	CA                api.CAClient
	NodeCA            api.NodeCAClient
	Health            api.HealthClient
	Local             skep.LocalClient
	Recovery          skep.RecoveryClient
}

// New returns clients that use conn.
func New(conn grpc.ClientConnInterface) Clients {
	return Clients{
		Control:           api.NewControlClient(conn),
		Watch:             api.NewWatchClient(conn),
		Logs:              api.NewLogsClient(conn),
		LogBroker:         api.NewLogBrokerClient(conn),
		Dispatcher:        api.NewDispatcherClient(conn),
		ResourceAllocator: api.NewResourceAllocatorClient(conn),
		CA:                api.NewCAClient(conn),
		NodeCA:            api.NewNodeCAClient(conn),
		Health:            api.NewHealthClient(conn),
		Local:             skep.NewLocalClient(conn),
		Recovery:          skep.NewRecoveryClient(conn),
	}
}

// DialSocket returns a connection to a control socket. It connects on first use. The caller
// must close it.
func DialSocket(path string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}
	return grpc.NewClient("passthrough:///localhost", append(common(),
		append([]grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial)}, options...)...)...)
}

// Dial returns a connection to the manager at addr ("host:port"), normally with
// ca.Identity.ClientCredentials. It connects on first use. The caller must close it.
func Dial(addr string, secure credentials.TransportCredentials, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	target := "passthrough:///" + strings.ReplaceAll(addr, "%", "%25") // a URL, in which an IPv6 zone needs escaping
	return grpc.NewClient(target, append(common(), append([]grpc.DialOption{
		grpc.WithTransportCredentials(secure),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", addr)
		}),
		grpc.WithReadBufferSize(secureReadBuffer),
		grpc.WithWriteBufferSize(secureWriteBuffer),
	}, options...)...)...)
}

func common() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithDisableServiceConfig(),
		// Cluster traffic ignores HTTPS_PROXY.
		grpc.WithNoProxy(),
		grpc.WithIdleTimeout(0),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(window),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 2, Jitter: 0.2, MaxDelay: 3 * time.Second},
			MinConnectTimeout: dialTimeout + handshakeTimeout,
		}),
	}
}

// handshakeRecorder keeps the latest handshake error, which gRPC exposes only as text.
type handshakeRecorder struct {
	credentials.TransportCredentials
	latest *atomic.Pointer[error]
}

func recordHandshakes(c credentials.TransportCredentials) *handshakeRecorder {
	return &handshakeRecorder{TransportCredentials: c, latest: new(atomic.Pointer[error])}
}

func (r *handshakeRecorder) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := r.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		r.latest.Store(&err)
	} else {
		r.latest.Store(nil)
	}
	return conn, info, err
}

func (r *handshakeRecorder) Clone() credentials.TransportCredentials { return r }

// err returns the result of the latest handshake.
func (r *handshakeRecorder) err() error {
	if p := r.latest.Load(); p != nil {
		return *p
	}
	return nil
}
