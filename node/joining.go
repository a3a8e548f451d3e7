package node

import (
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/model"
	"skep/rpc"
)

// joiningServer serves the control socket while the node is joining.
type joiningServer struct {
	skep.UnimplementedLocalServer
	addr, version string
}

func (j joiningServer) Status(context.Context, *skep.StatusRequest) (*skep.StatusResponse, error) {
	return &skep.StatusResponse{
		State:    skep.StatusResponse_JOINING,
		Managers: []string{j.addr},
		Version:  j.version,
		Message:  j.message(),
	}, nil
}

func (j joiningServer) message() string { return "joining the swarm of the manager at " + j.addr }

// Unlock fails because the node is not locked.
func (j joiningServer) Unlock(context.Context, *skep.UnlockRequest) (*skep.UnlockResponse, error) {
	return nil, errNotLocked()
}

func (j joiningServer) refuse(string) error {
	return model.Errorf(model.Unavailable, "this node is still joining the swarm of the manager at %s: wait, or send the request to that manager", j.addr)
}

// serveJoining serves the control socket until stop is called.
func (n *node) serveJoining() (stop func() error, err error) {
	j := joiningServer{addr: n.cfg.JoinAddr, version: n.cfg.Version}
	n.starting.Store(new(j.message()))
	var group errgroup.Group
	end, err := n.socket.serve(&group, rpc.Config{
		Credentials: rpc.LocalCredentials(nil),
		Local:       func() rpc.Identity { return rpc.Identity{} },
		Unknown:     j.refuse,
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	}, func(r grpc.ServiceRegistrar) { skep.RegisterLocalServer(r, j) })
	if err != nil {
		return nil, err
	}
	return func() error {
		if err := end(drainTimeout); err != nil {
			return err
		}
		return group.Wait()
	}, nil
}
