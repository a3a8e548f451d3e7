package raft

import (
	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// probeBytes is the maximum entry data in a probe.
const probeBytes = 32 << 10

// trimProbe strips the entries from a large probe. Raft repeats a probe on every
// heartbeat, and a follower that is restoring a snapshot may not answer for seconds. An
// empty probe finds the match index just as well.
func (l *loop) trimProbe(m *raftpb.Message) {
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
