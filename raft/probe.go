package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// probeBytes is how much a leader sends on the chance that it fits a member's log.
const probeBytes = 32 << 10

// lighten takes the entries off a large probe. raft repeats a probe with every heartbeat until it is
// answered, which a member that restores a snapshot does after seconds. An empty one asks the
// same, and the entries follow its answer.
func (l *loop) lighten(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgApp {
		return
	}
	size := 0
	for _, e := range m.GetEntries() {
		size += len(e.GetData())
	}
	if size <= probeBytes {
		return
	}
	l.raw.WithProgress(func(id uint64, _ etcdraft.ProgressType, pr tracker.Progress) {
		if id == m.GetTo() && pr.State == tracker.StateProbe {
			m.Entries = nil
		}
	})
}
