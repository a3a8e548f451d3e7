package takeover

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/raft"
	"skep/store"
)

// ReceiveSnapshot converts a Docker leader's MsgSnap, which it modifies, and passes it to
// node. self describes the local member.
func ReceiveSnapshot(ctx context.Context, node *raft.Node, self *api.RaftMember, m *raftpb.Message) error {
	var snapshot api.Snapshot
	if err := proto.Unmarshal(m.GetSnapshot().GetData(), &snapshot); err != nil {
		return fmt.Errorf("decode a Docker manager's snapshot: %w", err)
	}
	conf := m.GetSnapshot().GetMetadata().GetConfState()
	if snapshot.GetVersion() != api.Snapshot_V0 || conf == nil {
		return fmt.Errorf("a Docker manager's snapshot has an unsupported format (version %d)", snapshot.GetVersion())
	}
	state, err := store.Import(snapshot.GetStore())
	if err != nil {
		return err
	}
	header := raft.SnapshotHeader{ID: rand.Text(), Members: snapshot.GetMembership().GetMembers(), Removed: snapshot.GetMembership().GetRemoved()}
	// Docker sends snapshots that predate the receiver's membership, and raft ignores those.
	if !slices.Contains(conf.Voters, self.GetRaftId()) {
		conf.Voters = append(conf.Voters, self.GetRaftId())
	}
	if !slices.ContainsFunc(header.Members, func(m *api.RaftMember) bool { return m.GetRaftId() == self.GetRaftId() }) {
		header.Members = append(header.Members, self)
	}
	m.Snapshot.Data = nil
	in, err := node.ReceiveSnapshot(m, header)
	if err != nil {
		return err
	}
	if _, err := state.WriteTo(in); err != nil {
		in.Abort()
		return err
	}
	return in.Commit(ctx)
}

// OpenSnapshot returns node's snapshot at index in the format of Docker's managers.
func OpenSnapshot(node *raft.Node, index uint64) (io.ReadCloser, error) {
	out, err := node.OpenSnapshot(0, index)
	if err != nil {
		return nil, err
	}
	defer out.State.Close()
	if out.Meta.GetIndex() != index {
		return nil, fmt.Errorf("the snapshot at entry %d was replaced by a newer one", index)
	}
	state := store.New(store.Config{})
	if err := state.Restore(out.State); err != nil {
		return nil, err
	}
	data, err := proto.Marshal(&api.Snapshot{
		Membership: &api.ClusterSnapshot{Members: out.Members, Removed: out.Removed}, Store: state.Read().Export(),
	})
	return io.NopCloser(bytes.NewReader(data)), err
}
