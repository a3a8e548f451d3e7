package raft

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/raft/wal"
)

// mixedRemoval is the context of a ConfChange that removes a member of a mixed group.
const mixedRemoval = "mixed"

// mixed reports whether the group currently includes stock Docker managers.
func (n *Node) mixed() bool { return n.cfg.Group == Mixed || n.tuning.Load().Group == Mixed }

func (n *Node) removalContext() []byte {
	if n.mixed() {
		return []byte(mixedRemoval)
	}
	return nil
}

// commitLastRemoval treats a logged removal of the only other voter of a mixed group as
// committed. The commit index is persisted lazily, and a stock manager deletes its log as
// soon as it is removed, so after a crash this member would wait for it forever.
//
// The entry cannot be overwritten: the other voter needs this member's vote to lead, and
// gets it only if it has the entry.
func (n *Node) commitLastRemoval(before *membership, found *wal.Recovered) error {
	for i, e := range found.Entries {
		var cc raftpb.ConfChange
		if e.GetIndex() <= found.State.Commit || e.GetType() != raftpb.EntryConfChange ||
			proto.Unmarshal(e.GetData(), &cc) != nil || string(cc.GetContext()) != mixedRemoval {
			continue
		}
		after, err := replay(before, found.Entries[:i+1])
		if err != nil {
			return err
		}
		if after.onlyVoter(n.id) {
			found.State.Commit = e.GetIndex()
		}
	}
	return nil
}

// RequestLeadership asks a stock leader to transfer leadership to this member. It does
// not block. A Skep leader ignores the request.
func (n *Node) RequestLeadership() {
	n.events.put(event{do: func(l *loop) error { l.raw.TransferLeader(l.id); return nil }})
}

// Compact reports whether a new member would start from a snapshot instead of replaying
// the log from its first entry. If not, it starts a compaction, and the caller should ask
// again. Stock managers need this because old entries may hold objects they cannot apply.
func (n *Node) Compact() bool {
	first, _ := n.mem.FirstIndex()
	n.compacting.Store(first == 1)
	if first == 1 {
		n.requestSnapshot()
	}
	return first > 1
}

// keepEntries returns how many entries to retain before a snapshot at index.
func (n *Node) keepEntries(index uint64) uint64 {
	keep := n.tuning.Load().KeepEntries
	if n.compacting.Load() {
		return min(keep, index/2)
	}
	return keep
}
