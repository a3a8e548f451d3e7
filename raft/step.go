package raft

import (
	"context"
	"slices"

	etcdraft "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Step delivers a message from a peer without blocking. It drops malformed,
// misaddressed and local-only messages, and vote requests from non-members. It returns
// [ErrRemoved] if the sender was removed; the caller must pass that on to the sender.
func (n *Node) Step(_ context.Context, m *raftpb.Message) error {
	members := n.members.Load()
	from, typ := m.GetFrom(), m.GetType()
	switch {
	case !wellFormed(m):
		n.metrics.refused.Inc()
		return nil
	case slices.Contains(members.removed, from):
		n.metrics.refused.Inc()
		return ErrRemoved
	case m.GetTo() != n.id, from == n.id, from == 0,
		etcdraft.IsLocalMsg(typ), etcdraft.IsLocalMsgTarget(from),
		typ == raftpb.MsgProp, typ == raftpb.MsgForgetLeader,
		typ == raftpb.MsgSnap, // must go through ReceiveSnapshot
		requiresMembership(typ) && members.find(from) == nil && len(members.members) > 0:
		n.metrics.refused.Inc()
		return nil
	}
	n.events.put(event{msg: m})
	return nil
}

// maxTerm exceeds any realistic term. The store puts the term in the top 24 bits of a
// request ID.
const maxTerm = 1 << 24

// wellFormed validates a peer's message. The raft library trusts its input and panics
// on malformed messages.
func wellFormed(m *raftpb.Message) bool {
	typ := m.GetType()
	if _, known := raftpb.MessageType_name[int32(typ)]; !known || m.GetTerm() > maxTerm {
		return false
	}
	switch typ {
	case raftpb.MsgTransferLeader: // only generated locally, by the leader
		return false
	case raftpb.MsgReadIndex: // carries no term
		return m.GetTerm() == 0 && len(m.GetEntries()) == 1
	case raftpb.MsgHeartbeatResp: // the context identifies a read round
		if n := len(m.GetContext()); n != 0 && n != 8 {
			return false
		}
	case raftpb.MsgApp:
		at, term := m.GetIndex(), m.GetLogTerm()
		for _, e := range m.GetEntries() {
			if e.GetIndex() != at+1 || e.GetTerm() < term || e.GetTerm() > m.GetTerm() {
				return false
			}
			at, term = e.GetIndex(), e.GetTerm()
		}
	default:
	}
	return m.GetTerm() != 0
}

// requiresMembership reports whether only known members may send this type. Other types
// may come from a leader that joined while this member was down.
func requiresMembership(typ raftpb.MessageType) bool {
	switch typ {
	case raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgTimeoutNow, raftpb.MsgTransferLeader, raftpb.MsgReadIndex:
		return true
	default:
		return false
	}
}
