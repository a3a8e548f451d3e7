package rpc

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"skep/api"
	"skep/ca"
	"skep/internal/access/rights"
	"skep/model"
)

// Identity describes the caller of a request. The zero value is an anonymous caller.
type Identity struct {
	// NodeID is the common name of the caller's certificate, empty without one.
	NodeID string
	// Org is the organization: the cluster the certificate was issued for.
	Org string
	// Roles are the organizational units.
	Roles []string
	// Addr is the address the request came from.
	Addr string
	// Local is true for control socket requests, which act as this node.
	Local bool
	// NotBefore and NotAfter bound the validity of the certificate; zero for local callers.
	NotBefore, NotAfter time.Time
	// Forwarder is the ID of the forwarding manager, or empty for a direct request.
	Forwarder string

	// untrustedForwarder is the ID of a non-manager that claims to forward the request.
	untrustedForwarder string
	// user is the user on whose behalf a control socket client or a manager calls, or nil.
	user *rights.Caller
	// byManager is true if the direct peer has a manager certificate.
	byManager bool
}

// Is reports whether the caller's certificate carries a role, ca.WorkerOU or
// ca.ManagerOU.
func (id Identity) Is(role string) bool { return slices.Contains(id.Roles, role) }

type callerKey struct{}

// WithCaller returns a context that carries id, for in-process calls and tests.
func WithCaller(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, callerKey{}, &id)
}

// Caller returns the identity carried by ctx, or the zero Identity.
func Caller(ctx context.Context) Identity { return *callerOf(ctx) }

// callerOf is Caller without the copy. The result must not be modified.
func callerOf(ctx context.Context) *Identity {
	if id, ok := ctx.Value(callerKey{}).(*Identity); ok {
		return id
	}
	return &Identity{}
}

// identify reads the caller from the connection.
func (s *server) identify(ctx context.Context) (Identity, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return Identity{}, model.Errorf(model.Internal, "request has no peer information")
	}
	switch auth := p.AuthInfo.(type) {
	case localPeer:
		if s.cfg.Local == nil {
			return Identity{Addr: p.Addr.String()}, nil
		}
		id := s.cfg.Local()
		id.Local = true
		id, err := withUser(ctx, id)
		id.user = auth.attribute(id.user)
		return id, err
	case rights.Peer: // the metadata of a user is never believed
		user, err := auth.Caller()
		if err != nil {
			return Identity{}, err
		}
		id := s.cfg.Local()
		id.Local, id.user = true, user
		return id, nil
	case ca.Peer:
		id := Identity{NodeID: auth.NodeID, Org: auth.Org, Roles: auth.OUs, Addr: p.Addr.String(), NotBefore: auth.NotBefore, NotAfter: auth.NotAfter}
		id.byManager = id.Is(ca.ManagerOU)
		if !mentionsForwarding(ctx) {
			return id, nil
		}
		md, _ := metadata.FromIncomingContext(ctx)
		switch forwarded := s.forwardedByManager(id, md); {
		case forwarded && first(md, rights.MetadataKey) != "":
			return withUser(ctx, id)
		case forwarded:
			return forwardedIdentity(md, id), nil
		case claimsIdentity(md):
			// Treat the request as anonymous. A manager that was just demoted may still be forwarding,
			// and its clients must not inherit its identity.
			return Identity{Addr: id.Addr, untrustedForwarder: id.NodeID, byManager: id.byManager}, nil
		}
		return id, nil
	}
	return Identity{Addr: p.Addr.String()}, nil
}

// withUser adds the user that the request names. id must be allowed to do everything.
func withUser(ctx context.Context, id Identity) (_ Identity, err error) {
	id.user, err = rights.FromMetadata(ctx)
	return id, err
}

// forwardedByManager reports whether the request was forwarded and id is a current manager.
func (s *server) forwardedByManager(id Identity, md metadata.MD) bool {
	if !isForwarded(md) || !id.Is(ca.ManagerOU) {
		return false
	}
	role, err := s.storedRole(id)
	return err == nil && role == api.NodeRole_MANAGER
}

// Self returns a function for Config.Local that reports the node's current identity.
func Self(identity *ca.Identity, addr string) func() Identity {
	return func() Identity {
		cert := identity.Certificate()
		return Identity{NodeID: cert.NodeID, Org: cert.ClusterID, Roles: []string{ca.OU(cert.Role)}, Addr: addr, Local: true}
	}
}
