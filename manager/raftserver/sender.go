package raftserver

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/metadata"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
)

// Reasons for which a message is rejected.
const (
	forwarded   = "forwarded"   // not received directly from the sender
	removed     = "removed"     // the sender was removed
	unknown     = "unknown"     // the sender is unknown and the message is not a leader's
	mismatch    = "mismatch"    // the raft ID does not match the certificate, or the sender is a worker
	misdirected = "misdirected" // addressed to another member
	unexpected  = "unexpected"  // not a peer-to-peer message type
	unreachable = "unreachable" // the candidate failed its health check
	damaged     = "damaged"     // a snapshot checksum did not match
)

// Metrics counts messages that are rejected. A nil Metrics counts nothing.
type Metrics struct{ rejects *prometheus.CounterVec }

// NewMetrics registers the counter and initializes every reason to 0.
func NewMetrics(registry prometheus.Registerer) *Metrics {
	m := &Metrics{rejects: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "swarm_raft_rejected_messages_total",
		Help: "Raft messages from other managers that were rejected, by reason.",
	}, []string{"reason"})}
	for _, reason := range []string{forwarded, removed, unknown, mismatch, misdirected, unexpected, unreachable, damaged} {
		m.rejects.WithLabelValues(reason)
	}
	registry.MustRegister(m.rejects)
	return m
}

func (m *Metrics) rejected(reason string) {
	if m != nil {
		m.rejects.WithLabelValues(reason).Inc()
	}
}

// sender is the authenticated source of a message.
type sender struct {
	*api.RaftMember
	known bool // present in the local membership
}

// sender verifies that the caller owns raft ID from. It runs for every batch, so a removed
// member's open streams are cut off.
//
// An unrecognized ID may belong to a leader that joined while this manager was down, so it is
// returned with known set to false. The same applies to a known node with a new ID, which may
// have been demoted and promoted again. That case is rejected while a known leader exists,
// because the leader would have replicated the change.
func (s *Raft) sender(ctx context.Context, from uint64) (sender, error) {
	if s.Member == nil {
		return sender{}, model.Errorf(model.Unavailable, "raft is not running on this manager yet: try again")
	}
	caller := rpc.Caller(ctx)
	if md, _ := metadata.FromIncomingContext(ctx); caller.Local || caller.NodeID == "" || len(md.Get("forwarded_cert")) > 0 || len(md.Get("redirect")) > 0 {
		s.Metrics.rejected(forwarded)
		return sender{}, model.Errorf(model.Denied, "raft messages require a direct connection from a manager: they cannot be forwarded or sent over the socket")
	}
	if s.Removed != nil && slices.Contains(s.Removed(), from) {
		s.Metrics.rejected(removed)
		return sender{}, model.Errorf(model.NotFound, state.MemberRemovedMessage)
	}
	if caller.Is(ca.WorkerOU) { // a demoted manager, which is authorized only to get the answer above
		s.Metrics.rejected(mismatch)
		return sender{}, model.Errorf(model.Denied, "node %s is a worker: only managers may send raft messages", caller.NodeID)
	}
	other, hasLeader := uint64(0), false
	for _, m := range s.Members() {
		hasLeader = hasLeader || m.GetStatus().GetLeader()
		switch {
		case m.GetRaftId() == from && m.GetNodeId() == caller.NodeID:
			return sender{m, true}, nil
		case m.GetRaftId() == from:
			s.Metrics.rejected(mismatch)
			return sender{}, model.Errorf(model.Denied, "raft member %x is node %s, but this message comes from node %s", from, m.GetNodeId(), caller.NodeID)
		case m.GetNodeId() == caller.NodeID:
			other = m.GetRaftId()
		}
	}
	if other != 0 && hasLeader || from == 0 {
		s.Metrics.rejected(mismatch)
		return sender{}, model.Errorf(model.Denied, "node %s is raft member %x, but this message claims to come from %x", caller.NodeID, other, from)
	}
	return sender{&api.RaftMember{RaftId: from, NodeId: caller.NodeID}, false}, nil
}

// accept reports whether m should be delivered, and counts it if not.
func (s *Raft) accept(from sender, m *raftpb.Message) bool {
	var reason string
	switch t := m.GetType(); {
	case m.GetTo() != s.Member.ID():
		reason = misdirected
	case !isPeerMessage(t):
		reason = unexpected
	case !from.known && t != raftpb.MsgApp && t != raftpb.MsgHeartbeat && t != raftpb.MsgSnap:
		reason = unknown
	default:
		if !from.known {
			s.Member.Meet(from.GetRaftId(), from.GetNodeId())
		}
		return true
	}
	s.Metrics.rejected(reason)
	return false
}

// isPeerMessage reports whether members exchange messages of type t. Proposals are excluded
// because only the leader proposes.
func isPeerMessage(t raftpb.MessageType) bool {
	switch t {
	case raftpb.MsgApp, raftpb.MsgAppResp, raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgSnap,
		raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgTimeoutNow, raftpb.MsgReadIndex,
		raftpb.MsgReadIndexResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp, raftpb.MsgTransferLeader:
		return true
	default:
		return false
	}
}
