package issuer

import (
	"context"

	"skep/api"
	"skep/ca"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// IssueForEngine returns the current root, and a new key and certificate for the engine that is paired with a manager.
// A restored manager needs them if the CA was rotated after its backup. The engine could otherwise join only as a new
// node, which has none of its claims, pins and labels. Nothing is written to the store.
func (i *Issuer) IssueForEngine(ctx context.Context, s *store.Snapshot, managerID string) (*ca.Root, *ca.Certificate, error) {
	cluster, ok := s.Clusters.Get(i.cfg.ClusterID)
	if !ok {
		return nil, nil, model.Errorf(model.Unavailable, "the raft log of manager %s does not contain the root CA", managerID)
	}
	manager, _ := s.Nodes.Get(managerID)
	engine, ok := s.Nodes.Get(pair.EngineID(manager))
	if !ok || engine.GetRole() != api.NodeRole_WORKER {
		return nil, nil, model.Errorf(model.Precondition, "manager %s is not paired with an engine", managerID)
	}
	key, err := ca.NewKey()
	if err != nil {
		return nil, nil, err
	}
	csr, err := key.Request()
	if err != nil {
		return nil, nil, err
	}
	subject := ca.Subject{NodeID: engine.GetId(), Org: cluster.GetId(), Role: api.NodeRole_WORKER}
	chain, err := i.chain(ctx, cluster, csr, subject, cluster.GetSpec().GetCaConfig().GetNodeCertExpiry().AsDuration())
	if err != nil {
		return nil, nil, err
	}
	root, err := ca.ParseRoot(cluster.GetRootCa().GetCaCert(), i.cfg.Now())
	if err != nil {
		return nil, nil, err
	}
	cert, err := ca.NewCertificate(root, chain, key)
	return root, cert, err
}
