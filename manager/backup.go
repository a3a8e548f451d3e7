package manager

import (
	"slices"

	"skep/internal/backup/statebackup"
)

func (m *Manager) backupServer() *statebackup.Server {
	return &statebackup.Server{Store: m.store, Identity: m.cfg.Identity, Addr: m.cfg.Addr, RaftIDs: m.usedRaftIDs, Now: m.cfg.Now}
}

// usedRaftIDs returns the IDs of the current and former raft members.
func (m *Manager) usedRaftIDs() []uint64 {
	node := m.raft.Load()
	if node == nil {
		return nil
	}
	status := node.Status()
	ids := slices.Clone(status.Removed)
	for _, member := range status.Members {
		ids = append(ids, member.GetRaftId())
	}
	return ids
}
