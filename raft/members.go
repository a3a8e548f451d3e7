package raft

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// membership is an immutable view of the group's members.
type membership struct {
	conf    *raftpb.ConfState
	members []*api.RaftMember // sorted by raft ID
	removed []uint64          // IDs that must never be reused
}

// find returns the member with the given ID, or nil.
func (m *membership) find(id uint64) *api.RaftMember {
	for _, member := range m.members {
		if member.GetRaftId() == id {
			return member
		}
	}
	return nil
}

// nodeID returns the node ID of a member, or "" if it is unknown.
func (n *Node) nodeID(id uint64) string { return n.members.Load().find(id).GetNodeId() }

func (m *membership) isVoter(id uint64) bool { return slices.Contains(m.conf.GetVoters(), id) }

// rejects reports whether a committed change must be skipped. The result is
// deterministic, so all members agree.
func (m *membership) rejects(cc *raftpb.ConfChange) bool {
	id := cc.GetNodeId()
	switch cc.GetType() {
	case raftpb.ConfChangeRemoveNode:
		return m.onlyVoter(id)
	case raftpb.ConfChangeUpdateNode:
		return m.find(id) == nil
	default:
		return slices.Contains(m.removed, id)
	}
}

func (m *membership) onlyVoter(id uint64) bool {
	return len(m.conf.GetVoters()) == 1 && m.conf.GetVoters()[0] == id && len(m.conf.GetVotersOutgoing()) == 0
}

// apply returns the membership after cc, given the resulting ConfState.
func (m *membership) apply(cc *raftpb.ConfChange, conf *raftpb.ConfState) (membership, error) {
	id := cc.GetNodeId()
	members := slices.DeleteFunc(slices.Clone(m.members), func(o *api.RaftMember) bool { return o.GetRaftId() == id })
	removed := m.removed
	if cc.GetType() == raftpb.ConfChangeRemoveNode {
		if !slices.Contains(removed, id) {
			removed = append(slices.Clone(removed), id)
		}
	} else {
		member := &api.RaftMember{}
		if err := proto.Unmarshal(cc.GetContext(), member); err != nil {
			return *m, fmt.Errorf("read the new member %x: %w", id, err)
		}
		member.RaftId = id
		members = append(members, member)
		slices.SortFunc(members, func(a, b *api.RaftMember) int {
			if a.GetRaftId() < b.GetRaftId() {
				return -1
			}
			return 1
		})
	}
	return membership{conf: conf, members: members, removed: removed}, nil
}

// firstEntry returns the entry that bootstraps a group with one member.
func firstEntry(id uint64, nodeID, addr string) (*raftpb.Entry, error) {
	member, err := proto.Marshal(&api.RaftMember{RaftId: id, NodeId: nodeID, Addr: addr})
	if err != nil {
		return nil, fmt.Errorf("encode the first member: %w", err)
	}
	cc, err := proto.Marshal(&raftpb.ConfChange{
		Type: raftpb.ConfChangeAddNode.Enum(), NodeId: &id, Context: member,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the first member: %w", err)
	}
	return &raftpb.Entry{Index: new(uint64(1)), Term: new(uint64(1)), Type: raftpb.EntryConfChange.Enum(), Data: cc}, nil
}
