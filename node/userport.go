package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"sync"

	"skep/internal/access/userport"
	"skep/internal/docker/dockerapi"
	"skep/manager"
	"skep/rpc"
)

// userPortShare is the inverse of the share of the open file limit that the user port may use.
const userPortShare = 4

var hostName = regexp.MustCompile(`^(\*\.)?[\w-]+(\.[\w-]+)*$`)

func (c Config) checkUserAPI() error {
	if c.ListenUserAPI == "" && len(c.UserAPINames) > 0 {
		return errors.New("--user-api-name without --listen-user-api: specify the address to listen on")
	}
	if _, _, err := net.SplitHostPort(c.ListenUserAPI); err != nil && c.ListenUserAPI != "" {
		return fmt.Errorf("--listen-user-api %q is not an address: use HOST:PORT, such as 0.0.0.0:4243",
			c.ListenUserAPI)
	}
	for _, name := range c.UserAPINames {
		if net.ParseIP(name) == nil && !hostName.MatchString(name) {
			return fmt.Errorf("--user-api-name %q: give a host name or an IP address, without a scheme or port", name)
		}
	}
	return nil
}

// userAPI is the user port with its Docker API.
type userAPI struct {
	port   *userport.Port
	docker *dockerapi.Handler
}

// openUserAPI opens the user port, if one is configured, until stop is called. It listens in every
// role, so that a port conflict shows at the start and not after a promotion.
func (n *node) openUserAPI(ctx context.Context) (stop func(), err error) {
	if n.cfg.ListenUserAPI == "" {
		return func() {}, nil
	}
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", n.cfg.ListenUserAPI)
	if err != nil {
		return nil, fmt.Errorf("%w; choose another address with --listen-user-api", err)
	}
	conn, err := n.socket.dial()
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	names := n.cfg.UserAPINames
	if host, _, _ := net.SplitHostPort(n.cfg.ListenUserAPI); hostName.MatchString(host) && net.ParseIP(host) == nil {
		names = append(slices.Clip(names), host)
	}
	noReserve := func(string) bool { return false }
	n.userAPI = &userAPI{
		port: userport.New(userport.Config{
			Listener: rpc.LimitConnections(listener, n.machine.MaxFiles/userPortShare, noReserve, n.cfg.Log),
			Names:    names, Now: n.cfg.Now, Log: n.cfg.Log,
		}),
		docker: n.newDockerHandler(conn),
	}
	n.cfg.Log.InfoContext(ctx, "listening for users; create one with 'swarmctl user create'",
		slog.String("addr", listener.Addr().String()))
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { n.userAPI.port.Run(ctx) })
	running.Go(func() { n.userAPI.docker.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
		_ = conn.Close()
	}, nil
}

// serveUsers serves m on the user port, if there is one, until stop is called. cfg is that of the
// control socket, whose services users get within their rights.
func (n *node) serveUsers(ctx context.Context, m *manager.Manager, cfg rpc.Config) (stop func(), err error) {
	if n.userAPI == nil {
		return func() {}, nil
	}
	cfg.Credentials, cfg.MaxStreams = userport.Credentials(), rpc.DefaultMaxStreams
	server, err := rpc.NewServer(cfg, n.registerLocal, m.RegisterLocal)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var serving sync.WaitGroup
	serving.Go(func() {
		n.userAPI.port.Serve(ctx, userport.Manager{
			Store: m.Store(), Leadership: m.Leadership(), Advertised: cfg.Addr, Denied: m.Denied,
			GRPC: server, Docker: n.userAPI.docker, Reject: n.userAPI.docker.Reject,
		})
	})
	return func() {
		drain(server, abortTimeout)
		cancel()
		serving.Wait()
	}, nil
}
