package issuer

import (
	"context"

	"skep/api"
	"skep/ca"
	"skep/model"
	"skep/store"
)

// SelfIssue replaces a manager's expired certificate using its local state, and returns it
// with the current root. This lets a swarm restart after all manager certificates have
// expired. The key, ID and role stay the same. The lifetime is ca.MinLifetime, so that a
// normal renewal follows soon. Nothing is written to the store.
//
// The node must be a manager in s. A manager removed since then gains nothing, because its
// peers check their own state. A demoted one may be accepted by a leaderless peer, but has
// no vote.
func (i *Issuer) SelfIssue(ctx context.Context, s *store.Snapshot, cert *ca.Certificate) (*ca.Root, *ca.Certificate, error) {
	cluster, ok := s.Clusters.Get(i.cfg.ClusterID)
	if !ok {
		return nil, nil, model.Errorf(model.Unavailable, "renew the certificate of manager %s: its raft log does not contain the root CA", cert.NodeID)
	}
	node, ok := s.Nodes.Get(cert.NodeID)
	if !ok || node.GetRole() != api.NodeRole_MANAGER {
		return nil, nil, model.Errorf(model.Denied, "renew the certificate of node %s: it is no longer a manager of this swarm: it must leave and join again", cert.NodeID)
	}
	csr, err := cert.Key().Request()
	if err != nil {
		return nil, nil, err
	}
	chain, err := i.chain(ctx, cluster, csr, ca.Subject{NodeID: cert.NodeID, Org: cluster.GetId(), Role: api.NodeRole_MANAGER}, ca.MinLifetime)
	if err != nil {
		return nil, nil, err
	}
	root, err := ca.ParseRoot(cluster.GetRootCa().GetCaCert(), i.cfg.Now())
	if err != nil {
		return nil, nil, err
	}
	renewed, err := ca.NewCertificate(root, chain, cert.Key())
	return root, renewed, err
}
