package node

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/network/overlays"
	"skep/model"
	"skep/rpc"
)

// localServer implements skep.v1.Local for a running node.
type localServer struct {
	skep.UnimplementedLocalServer
	n *node
}

func (l localServer) Status(ctx context.Context, r *skep.StatusRequest) (*skep.StatusResponse, error) {
	response := l.n.status()
	if r.GetWithAttachedContainers() && l.n.engine != nil && !rights.From(ctx).Restricted() {
		response.AttachedContainers = overlays.AttachedContainers(ctx, l.n.engine)
	}
	return response, nil
}

// notReadyReason explains why the node cannot do the work of its role, or returns "" if it can.
func (n *node) notReadyReason() string {
	if why := n.starting.Load(); why != nil {
		return *why
	}
	s, m := n.status(), n.role.manager.Load()
	switch {
	case s.GetState() == skep.StatusResponse_RUNNING:
		return ""
	case s.GetState() == skep.StatusResponse_STARTING && m != nil:
		return cmp.Or(m.Leadership().Absence(), s.GetMessage())
	}
	return s.GetMessage()
}

func (n *node) status() *skep.StatusResponse {
	m := n.role.manager.Load()
	r := &skep.StatusResponse{
		State:     skep.StatusResponse_RUNNING,
		NodeId:    cmp.Or(n.pairing.engineID(), n.identity.NodeID()),
		ClusterId: n.identity.ClusterID(),
		Manager:   m != nil,
		Version:   n.cfg.Version,
	}
	r.AwaitsPairing = n.engine != nil && r.NodeId == n.identity.NodeID()
	r.DashboardUrl = n.dashboardURL
	if addr := n.role.addr.Load(); addr != nil {
		r.Addr = *addr
	}
	for _, p := range n.managers.Peers() {
		r.Managers = append(r.Managers, p.GetPeer().GetAddr())
	}
	switch {
	case n.leaving.attempt.Load() != nil:
		r.State = skep.StatusResponse_LEAVING
		r.Message = "leaving the swarm"
	case m != nil && m.NotReadyReason() == "":
		r.Leader = m.Leading()
		if err := n.certs.expired(); err != nil {
			r.Message = "renewing the certificate: " + err.Error()
		}
	case n.role.stalled.Load() != nil:
		r.State = skep.StatusResponse_STARTING
		r.Message = *n.role.stalled.Load()
	case n.certs.expired() != nil:
		r.State = skep.StatusResponse_STARTING
		r.Message = "renewing the certificate: " + n.certs.expired().Error()
	case m != nil:
		r.State = skep.StatusResponse_STARTING
		r.Message = m.NotReadyReason()
	case !n.registered.Load():
		r.State = skep.StatusResponse_STARTING
		r.Message = "not registered with a manager; trying " + n.managers.String()
		if why := n.conn.sessionErr.Load(); why != nil {
			r.Message += ": " + why.Message()
		}
	}
	return r
}

// Unlock fails because the node is not locked.
func (l localServer) Unlock(context.Context, *skep.UnlockRequest) (*skep.UnlockResponse, error) {
	return nil, errNotLocked()
}

func (n *node) registerLocal(r grpc.ServiceRegistrar) { skep.RegisterLocalServer(r, localServer{n: n}) }

// socketConfig returns the base configuration of the control socket's server.
func (n *node) socketConfig() rpc.Config {
	addr := "127.0.0.1:0"
	if a := n.role.addr.Load(); a != nil {
		addr = *a
	}
	return rpc.Config{
		Credentials: rpc.LocalCredentials(n.identity.ServerCredentials()),
		Local:       rpc.Self(n.identity, addr),
		Unknown:     n.notManager,
		Now:         n.cfg.Now,
		Log:         n.cfg.Log,
		Metrics:     n.grpcMetrics,
	}
}

// notManager returns the error for a method that this node does not serve.
func (n *node) notManager(fullMethod string) error {
	if n.role.manager.Load() != nil {
		return model.Errorf(model.Unimplemented, "%s is not served here", fullMethod)
	}
	if why := n.role.stalled.Load(); why != nil {
		return model.Errorf(model.Unavailable, "%s", *why)
	}
	text := fmt.Sprintf("this node is a worker: run the command on a manager (%s)", n.managers)
	if why := n.conn.sessionErr.Load(); why != nil {
		text += "; it has no session with them: " + why.Message()
	}
	return model.Errorf(model.Precondition, "%s", text)
}
