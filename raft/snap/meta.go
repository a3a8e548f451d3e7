package snap

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/raft/snap/snappb"
)

// Meta is a snapshot's raft metadata.
type Meta struct {
	// Index and Term identify the last entry in the snapshot.
	Index, Term uint64
	// Conf, Members and Removed are the membership as of that entry.
	Conf    *raftpb.ConfState
	Members []*api.RaftMember
	Removed []uint64
	// ID and Owner are the raft id and the node id of the member that wrote it.
	ID    uint64
	Owner string
	// Received marks a snapshot from another member. The log may end before it.
	Received bool
}

func (m Meta) marshal() ([]byte, error) {
	b, err := proto.Marshal(&snappb.Meta{
		Raft:       &raftpb.SnapshotMetadata{Index: &m.Index, Term: &m.Term, ConfState: m.Conf},
		Membership: &api.ClusterSnapshot{Members: m.Members, Removed: m.Removed},
		Id:         m.ID,
		Owner:      m.Owner,
		Received:   m.Received,
	})
	if err != nil {
		return nil, fmt.Errorf("encode snapshot metadata: %w", err)
	}
	return b, nil
}

func (m *Meta) unmarshal(b []byte) error {
	var pb snappb.Meta
	if err := proto.Unmarshal(b, &pb); err != nil {
		return err
	}
	raft, membership := pb.GetRaft(), pb.GetMembership()
	*m = Meta{
		Index: raft.GetIndex(), Term: raft.GetTerm(), Conf: raftpb.EnsureConfState(raft.GetConfState()),
		Members: membership.GetMembers(), Removed: membership.GetRemoved(),
		ID: pb.GetId(), Owner: pb.GetOwner(), Received: pb.GetReceived(),
	}
	return nil
}
