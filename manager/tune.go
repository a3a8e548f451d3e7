package manager

import (
	"context"

	"skep/api"
	"skep/model"
	"skep/raft"
	"skep/store"
)

// followCluster calls onChange with the cluster object, initially and after changes, until ctx is
// done.
func (m *Manager) followCluster(ctx context.Context, onChange func(*api.Cluster)) {
	const queueSize = 1 // only the latest version matters
	id := m.cfg.Identity.ClusterID()
	head, sub := m.store.Subscribe(queueSize, store.ObjectKey(store.KindCluster, id))
	defer sub.Close()
	for {
		if cluster, ok := head.Clusters.Get(id); ok {
			onChange(cluster)
		}
		select {
		case <-sub.Ready():
		case <-ctx.Done():
			return
		}
		if _, resync := sub.Take(); resync {
			sub.Resync()
		}
		head = m.store.Read()
	}
}

// tune applies the cluster's raft settings.
func (m *Manager) tune(cluster *api.Cluster) {
	node := m.raft.Load()
	node.Tune(tuningOf(cluster.GetSpec().GetRaft()))
	m.transport.SetTimeout(node.ElectionTime())
}

func tuningOf(spec *api.RaftConfig) raft.Tuning {
	heartbeat, election := model.RaftTicks(spec)
	return raft.Tuning{
		SnapshotEntries: spec.GetSnapshotInterval(),
		KeepSnapshots:   spec.GetKeepOldSnapshots(),
		KeepEntries:     spec.GetLogEntriesForSlowFollowers(),
		ElectionTicks:   int(election),
		HeartbeatTicks:  int(heartbeat),
	}
}
