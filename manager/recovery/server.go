package recovery

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/ca"
	"skep/manager/issuer"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

const (
	// Within is how long after expiry a certificate can be recovered.
	Within = 90 * 24 * time.Hour
	// maxClockSkew allows for a node whose clock is ahead and sees its certificate expire early.
	maxClockSkew = time.Hour
	// maxNodeID is longer than any node's ID.
	maxNodeID = 256
)

// Config configures a Server. Store and ClusterID are required.
type Config struct {
	Store     *store.Store
	ClusterID string
	// Now is the clock for certificate validity. It defaults to time.Now.
	Now func() time.Time
}

// Server implements skep.RecoveryServer.
type Server struct {
	skep.UnimplementedRecoveryServer
	cfg     Config
	members *rpc.Members
	limit   hostLimiter
}

// New returns a server.
func New(cfg Config) *Server {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Server{cfg: cfg, members: rpc.NewMembers(cfg.Store, cfg.ClusterID)}
}

// Register adds the service.
func (s *Server) Register(r grpc.ServiceRegistrar) { skep.RegisterRecoveryServer(r, s) }

// Renew handles a request from a node whose certificate is not currently valid.
func (s *Server) Renew(ctx context.Context, r *skep.RecoveryRequest) (*skep.RecoveryResponse, error) {
	id, csr := r.GetNodeId(), r.GetCsr()
	switch {
	case id == "" || len(id) > maxNodeID:
		return nil, model.Errorf(model.Invalid, "recover a node: invalid node_id: use the ID in the certificate")
	case len(csr) == 0:
		return nil, model.Errorf(model.Invalid, "recover a node: the request has no CSR")
	}
	if caller := rpc.Caller(ctx); !caller.Local && !s.limit.allow(caller.Addr, time.Now()) {
		return nil, model.Errorf(model.Exhausted, "recover a node: too many requests from %s: wait a minute, then try again", hostOf(caller.Addr))
	}
	if err := ca.CheckRequest(csr); err != nil {
		return nil, err
	}
	node, ok := s.cfg.Store.Read().Nodes.Get(id)
	_, _, removed := s.members.Node(id)
	// Verify the signature even for unknown nodes, so that timing does not reveal which exist.
	same, cert, err := ca.RequestedBy(csr, node.GetCertificate().GetCertificate())
	if model.KindOf(err) == model.Invalid && err != nil {
		return nil, err
	}
	if !ok || removed || err != nil || !same {
		return nil, model.Errorf(model.Denied,
			"recover node %.64s: unknown node or key: the node was removed or its certificate was replaced; leave and join again", id)
	}
	if issuer.Asked(node, csr) {
		// A retry after a lost response. The CSR is public, so replaying it must have no effect.
		return &skep.RecoveryResponse{NodeId: id}, nil
	}
	switch now, expired := s.cfg.Now(), cert.NotAfter; {
	case now.Before(cert.NotBefore): // a clock was ahead when it was issued
	case now.Sub(expired) >= Within:
		return nil, model.Errorf(model.Denied, "recover node %s: its certificate expired at %s, more than %d days ago: leave and join again",
			id, expired.UTC().Format(time.RFC3339), int(Within.Hours()/24))
	case expired.Sub(now) > maxClockSkew:
		// Either the node failed to save this certificate or its clock is wrong. A new certificate would
		// not help in either case.
		return &skep.RecoveryResponse{NodeId: id, Certificate: node.GetCertificate().GetCertificate()}, nil
	}
	if node, err = issuer.Renew(ctx, s.cfg.Store, id, csr); err != nil {
		return nil, err
	}
	return &skep.RecoveryResponse{NodeId: node.GetId()}, nil
}
