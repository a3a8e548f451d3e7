package manager

import (
	"context"

	"skep/store"
)

// hostnameBacklog is the number of node changes that are queued before followHostnames resyncs.
const hostnameBacklog = 8192

// hostname returns a node's hostname, or "" if it is unknown. It takes no lock, because log
// records are also written inside transactions.
func (m *Manager) hostname(id string) string {
	nodes := m.nodes.Load()
	if nodes == nil {
		return ""
	}
	n, _ := nodes.Get(id)
	return n.GetDescription().GetHostname()
}

// followHostnames keeps m.nodes current until ctx is done.
func (m *Manager) followHostnames(ctx context.Context) {
	snapshot, changes := m.store.Subscribe(hostnameBacklog, store.KindKey(store.KindNode))
	defer changes.Close()
	for {
		m.nodes.Store(new(snapshot.Nodes)) // a copy, which does not keep the other tables alive
		select {
		case <-changes.Ready():
			snapshot = changes.Resync()
		case <-ctx.Done():
			return
		}
	}
}
