package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/raft/wal"
)

func TestCommitLastRemoval(t *testing.T) {
	for _, c := range []struct {
		name, context       string
		voters              []uint64
		removed, wantCommit uint64
	}{
		{"the only other voter", mixedRemoval, []uint64{1, 2}, 2, 8},
		{"this member", mixedRemoval, []uint64{1, 2}, 1, 7},
		{"one of two other voters", mixedRemoval, []uint64{1, 2, 3}, 2, 7},
		{"native group", "", []uint64{1, 2}, 2, 7},
	} {
		data, err := proto.Marshal(&raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &c.removed, Context: []byte(c.context)})
		if err != nil {
			t.Fatal(err)
		}
		found := &wal.Recovered{State: wal.HardState{Commit: 7}, Entries: []*raftpb.Entry{
			{Index: new(uint64(8)), Type: raftpb.EntryConfChange.Enum(), Data: data}, {Index: new(uint64(9))},
		}}
		err = (&Node{id: 1}).commitLastRemoval(&membership{conf: &raftpb.ConfState{Voters: c.voters}}, found)
		if err != nil || found.State.Commit != c.wantCommit {
			t.Errorf("%s: commit index %d, error %v; want %d", c.name, found.State.Commit, err, c.wantCommit)
		}
	}
}
