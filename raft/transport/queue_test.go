package transport

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestQueuedCommitNoticesCoalesce(t *testing.T) {
	t.Parallel()
	q := newQueue()
	for i, entries := range [][]*raftpb.Entry{nil, {{}}, nil, nil} {
		q.put(&raftpb.Message{Type: raftpb.MsgApp.Enum(), Commit: new(uint64(i + 1)), Entries: entries})
	}
	batch, _, _ := q.take()
	var got []uint64
	for _, m := range batch {
		got = append(got, m.GetCommit())
	}
	if want := []uint64{2, 4}; !slices.Equal(got, want) {
		t.Errorf("commit indexes sent = %v, want %v", got, want)
	}
}
