package manager

import (
	"context"

	"skep/api"
	"skep/model"
	"skep/raft"
	"skep/store"
)

// followCluster calls see with the cluster object, and again whenever that is another one, until ctx ends.
func (m *Manager) followCluster(ctx context.Context, see func(*api.Cluster)) {
	const waiting = 1 // the present object is enough
	id := m.cfg.Identity.ClusterID()
	head, sub := m.store.Subscribe(waiting, store.ObjectKey(store.KindCluster, id))
	defer sub.Close()
	for {
		if cluster, ok := head.Clusters.Get(id); ok {
			see(cluster)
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

// tune has raft do what the cluster object says of it.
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
