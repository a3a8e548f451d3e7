package rpc

import (
	"context"
	"time"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/store"
)

// Members is an Authorizer backed by the local store's committed state.
type Members struct {
	store     *store.Store
	clusterID string
}

// NewMembers returns an Authorizer for the given cluster.
func NewMembers(s *store.Store, clusterID string) *Members {
	return &Members{store: s, clusterID: clusterID}
}

// ClusterID returns the organization that certificates must carry.
func (m *Members) ClusterID() string { return m.clusterID }

// Node implements Authorizer.
func (m *Members) Node(id string) (role api.NodeRole, known, removed bool) {
	head := m.store.Read()
	if node, ok := head.Nodes.Get(id); ok {
		role, known = node.GetRole(), true
	}
	if cluster, ok := head.Clusters.Get(m.clusterID); ok {
		_, removed = cluster.GetBlacklistedCertificates()[id]
	}
	if r, ok := head.Resources.Get(id); ok && r.GetKind() == state.RemovedNodeKind {
		removed = true
	}
	return role, known, removed
}

// Certified implements Authorizer.
func (m *Members) Certified(id string) time.Time {
	node, _ := m.store.Read().Nodes.Get(id)
	leaf, err := ca.Leaf(node.GetCertificate().GetCertificate())
	if err != nil {
		return time.Time{}
	}
	return leaf.NotBefore
}

// maxPendingChanges is the size of Follow's queue. On overflow all nodes are rechecked.
const maxPendingChanges = 4096

// Follow reports nodes that are added, removed or change role.
func (m *Members) Follow(ctx context.Context, changed func(nodeID string)) {
	_, sub := m.store.Subscribe(maxPendingChanges, store.KindKey(store.KindNode), store.ObjectKey(store.KindCluster, m.clusterID), store.KindKey(store.KindResource))
	defer sub.Close()
	changed("")
	for {
		select {
		case <-sub.Ready():
		case <-ctx.Done():
			return
		}
		commits, resync := sub.Take()
		if resync {
			sub.Resync()
			changed("")
		}
		for _, commit := range commits {
			for _, c := range commit.Changes {
				rightsChanged(c, changed)
			}
		}
	}
}

// rightsChanged calls changed for each node whose rights c may have changed.
func rightsChanged(c store.Change, changed func(nodeID string)) {
	switch c.Kind {
	case store.KindNode:
		before, _ := c.Old.(*api.Node)
		after, _ := c.New.(*api.Node)
		if before == nil || after == nil || before.GetRole() != after.GetRole() {
			changed(c.ID())
		}
	case store.KindResource:
		before, _ := c.Old.(*api.Resource)
		after, _ := c.New.(*api.Resource)
		if before.GetKind() == state.RemovedNodeKind || after.GetKind() == state.RemovedNodeKind {
			changed(c.ID())
		}
	case store.KindCluster:
		before, _ := c.Old.(*api.Cluster)
		after, _ := c.New.(*api.Cluster)
		for id := range after.GetBlacklistedCertificates() {
			if _, known := before.GetBlacklistedCertificates()[id]; !known {
				changed(id)
			}
		}
	default:
	}
}
