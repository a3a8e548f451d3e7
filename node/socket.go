package node

import (
	"context"
	"errors"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/client"
	"skep/rpc"
)

const (
	// drainTimeout is how long in-flight requests get when a server stops. abortTimeout
	// applies once the manager has stopped and those requests can only fail.
	drainTimeout, abortTimeout = 2 * time.Second, 200 * time.Millisecond
)

// controlSocket is the node's unix socket. It stays open while successive servers use it.
type controlSocket struct {
	path     string
	listener net.Listener
	machine  Machine
}

func openControlSocket(machine Machine, path string) (*controlSocket, error) {
	listener, err := machine.ListenLocal(path)
	if err != nil {
		return nil, err
	}
	return &controlSocket{path: path, listener: listener, machine: machine}, nil
}

func (s *controlSocket) dial() (*grpc.ClientConn, error) {
	return client.DialSocket(s.path, grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return s.machine.Dial(ctx, "unix", s.path)
	}))
}

// serve serves the control socket until stop is called. The socket stays open for
// the next server.
func (s *controlSocket) serve(
	group *errgroup.Group, cfg rpc.Config, services ...func(grpc.ServiceRegistrar),
) (stop func(time.Duration) error, err error) {
	server, err := rpc.NewServer(cfg, services...)
	if err != nil {
		return nil, err
	}
	loan, err := rpc.Lend(s.listener)
	if err != nil {
		server.Stop()
		return nil, err
	}
	served := make(chan struct{})
	group.Go(func() error {
		defer close(served)
		if err := server.Serve(loan); !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, net.ErrClosed) {
			return err
		}
		return nil
	})
	return func(limit time.Duration) error {
		drain(server, limit)
		<-served
		return loan.Return()
	}, nil
}

// drain stops a server, waiting up to limit for in-flight requests.
func drain(server *grpc.Server, limit time.Duration) {
	timer := time.AfterFunc(limit, server.Stop)
	defer timer.Stop()
	server.GracefulStop()
}
