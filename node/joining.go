package node

import (
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/model"
	"skep/rpc"
)

// startingServer serves the control socket while the node is joining, or waits for its address.
type startingServer struct {
	skep.UnimplementedLocalServer
	managers []string
	// message is the status, and refusal the error for other requests.
	message, refusal, version string
}

func (s startingServer) Status(context.Context, *skep.StatusRequest) (*skep.StatusResponse, error) {
	return &skep.StatusResponse{
		State:    skep.StatusResponse_JOINING,
		Managers: s.managers,
		Version:  s.version,
		Message:  s.message,
	}, nil
}

// Unlock fails because the node is not locked.
func (s startingServer) Unlock(context.Context, *skep.UnlockRequest) (*skep.UnlockResponse, error) {
	return nil, errNotLocked()
}

func (s startingServer) refuse(string) error {
	return model.Errorf(model.Unavailable, "%s", s.refusal)
}

// serveJoining serves the control socket until stop is called.
func (n *node) serveJoining() (stop func() error, err error) {
	message := "joining the swarm of the manager at " + n.cfg.JoinAddr
	return n.serveStarting(startingServer{
		managers: []string{n.cfg.JoinAddr}, message: message,
		refusal: "this node is still " + message + ": wait, or send the request to that manager",
	})
}

func (n *node) serveStarting(s startingServer) (stop func() error, err error) {
	s.version = n.cfg.Version
	n.starting.Store(&s.message)
	var group errgroup.Group
	end, err := n.socket.serve(&group, rpc.Config{
		Credentials: rpc.LocalCredentials(nil),
		Local:       func() rpc.Identity { return rpc.Identity{} },
		Unknown:     s.refuse,
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	}, func(r grpc.ServiceRegistrar) { skep.RegisterLocalServer(r, s) })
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
