package issuer

import (
	"bytes"
	"context"

	"skep/api"
	"skep/store"
)

// Renew stores a renewal request and returns the node. Repeating a request has no effect.
// It returns NotFound if the node does not exist.
func Renew(ctx context.Context, s *store.Store, nodeID string, csr []byte) (*api.Node, error) {
	return store.Edit(ctx, s, nodeID, nil, func(n *api.Node) error {
		if Asked(n, csr) {
			return nil
		}
		n.Certificate = &api.Certificate{
			Csr: csr, Cn: n.GetId(), Role: n.GetRole(),
			Status: &api.IssuanceStatus{State: api.IssuanceStatus_RENEW},
			// Keep the current certificate. Node removal needs its expiry, and recovery needs its key.
			Certificate: n.GetCertificate().GetCertificate(),
		}
		return nil
	})
}

// Asked reports whether csr is already pending or issued for the node's current role.
func Asked(n *api.Node, csr []byte) bool {
	cert := n.GetCertificate()
	if !bytes.Equal(cert.GetCsr(), csr) || cert.GetRole() != n.GetRole() {
		return false
	}
	switch cert.GetStatus().GetState() {
	case api.IssuanceStatus_PENDING, api.IssuanceStatus_RENEW, api.IssuanceStatus_ISSUED:
		return true
	default:
		return false
	}
}
