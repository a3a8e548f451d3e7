package raft

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
	"skep/raft/wal"
)

// forceNew commits the whole log and removes all other members. It does so in one
// batch, which is atomic across a crash.
//
// Entries beyond the stored commit index are kept. That index is persisted lazily, so
// they may have been acknowledged to clients.
func (n *Node) forceNew(before *membership, found *wal.Recovered) error {
	m, err := replay(before, found.Entries)
	if err != nil {
		return err
	}
	self := m.find(n.id)
	if self == nil {
		return model.Errorf(model.Precondition,
			"force a new cluster: the raft log in %s does not list this manager (raft ID %x) as a member: it was removed or never caught up; use the state directory of another manager", n.cfg.Dir, n.id)
	}
	changes, err := n.soleMemberChanges(m, self)
	if err != nil || len(changes) == 0 {
		return err
	}
	// Start a new term with this member's own vote.
	state := wal.HardState{Term: found.State.Term + 1, Vote: n.id}
	entries := make([]*raftpb.Entry, len(changes))
	for i, cc := range changes {
		data, err := proto.Marshal(cc)
		if err != nil {
			return fmt.Errorf("encode membership change: %w", err)
		}
		state.Commit = found.LastIndex + 1 + uint64(i)
		entries[i] = &raftpb.Entry{Index: new(state.Commit), Term: new(state.Term), Type: raftpb.EntryConfChange.Enum(), Data: data}
	}
	n.log.Append(&state, entries)
	if _, err := n.log.Flush(); err != nil {
		return fmt.Errorf("force a new cluster: %w", err)
	}
	n.cfg.Log.Warn("forced a new cluster; all other managers were removed and must join again",
		"raft.id", n.id, "removed", len(m.members)-1, "raft.index", found.LastIndex, "committed", found.State.Commit)
	found.State, found.Entries = state, append(found.Entries, entries...)
	found.LastIndex, found.LastTerm = state.Commit, state.Term
	return nil
}

// soleMemberChanges returns the changes that leave this member as the only voter, at
// its configured address.
func (n *Node) soleMemberChanges(m *membership, self *api.RaftMember) ([]*raftpb.ConfChange, error) {
	var changes []*raftpb.ConfChange
	addr := self.GetAddr()
	if n.cfg.Addr != "" {
		addr = n.cfg.Addr
	}
	typ := raftpb.ConfChangeUpdateNode
	if !m.isVoter(n.id) {
		typ = raftpb.ConfChangeAddNode
	}
	if typ == raftpb.ConfChangeAddNode || addr != self.GetAddr() {
		cc, err := newConfChange(typ, &api.RaftMember{RaftId: n.id, NodeId: self.GetNodeId(), Addr: addr})
		if err != nil {
			return nil, err
		}
		changes = append(changes, cc)
	}
	for _, other := range m.members {
		if id := other.GetRaftId(); id != n.id {
			changes = append(changes, &raftpb.ConfChange{Type: raftpb.ConfChangeRemoveNode.Enum(), NodeId: &id})
		}
	}
	return changes, nil
}

// replay returns the membership after entries.
func replay(before *membership, entries []*raftpb.Entry) (*membership, error) {
	m := before
	for _, e := range entries {
		if e.GetType() != raftpb.EntryConfChange {
			continue
		}
		cc := &raftpb.ConfChange{}
		if err := proto.Unmarshal(e.GetData(), cc); err != nil {
			return nil, fmt.Errorf("decode the membership change in raft log entry %d: %w", e.GetIndex(), err)
		}
		if m.rejects(cc) {
			continue
		}
		next, err := m.apply(cc, confAfter(m.conf, cc))
		if err != nil {
			return nil, err
		}
		m = &next
	}
	return m, nil
}

// confAfter returns the ConfState that results from applying cc.
func confAfter(conf *raftpb.ConfState, cc *raftpb.ConfChange) *raftpb.ConfState {
	id := cc.GetNodeId()
	without := func(ids []uint64) []uint64 {
		return slices.DeleteFunc(slices.Clone(ids), func(o uint64) bool { return o == id })
	}
	next := &raftpb.ConfState{Voters: conf.GetVoters(), Learners: conf.GetLearners()}
	switch cc.GetType() {
	case raftpb.ConfChangeUpdateNode:
	case raftpb.ConfChangeAddNode:
		next.Voters, next.Learners = append(without(conf.GetVoters()), id), without(conf.GetLearners())
	case raftpb.ConfChangeAddLearnerNode:
		next.Voters, next.Learners = without(conf.GetVoters()), append(without(conf.GetLearners()), id)
	default:
		next.Voters, next.Learners = without(conf.GetVoters()), without(conf.GetLearners())
	}
	return next
}
