package manager

import (
	"context"

	"skep/api"
	"skep/internal/docker/takeover"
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

// followTuning calls tune whenever the cluster object or the set of Docker managers changes, until
// ctx is done.
func (m *Manager) followTuning(ctx context.Context) {
	_, sub := m.store.SubscribeWhere(func(c store.Change) bool {
		return c.Kind == store.KindCluster || takeover.IsDockerManager(c.Old) != takeover.IsDockerManager(c.New)
	}, 1, store.KindKey(store.KindCluster), store.KindKey(store.KindNode))
	defer sub.Close()
	for {
		head := m.store.Read()
		if cluster, ok := head.Clusters.Get(m.cfg.Identity.ClusterID()); ok {
			m.tune(cluster, takeover.Mixed(head))
		}
		select {
		case <-sub.Ready():
		case <-ctx.Done():
			return
		}
		if _, resync := sub.Take(); resync {
			sub.Resync()
		}
	}
}

// tune applies the cluster's raft settings.
func (m *Manager) tune(cluster *api.Cluster, mixed bool) {
	node := m.raft.Load()
	tuning := tuningOf(cluster.GetSpec().GetRaft())
	if mixed {
		tuning = mixedTuning(tuning)
	}
	node.Tune(tuning)
	m.mixed.Store(mixed)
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
