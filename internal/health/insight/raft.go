package insight

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/raft"
)

// RaftOf converts a member's raft status.
func RaftOf(s raft.Status) Raft {
	out := Raft{Leader: s.Leader, Term: s.Term, Commit: s.Commit}
	for _, m := range s.Members {
		member := Member{
			RaftID: m.GetRaftId(), NodeID: m.GetNodeId(), Addr: m.GetAddr(),
			Learner:      slices.Contains(s.Learners, m.GetRaftId()),
			Reachability: m.GetStatus().GetReachability(),
			Match:        s.Match[m.GetRaftId()],
		}
		if m.GetRaftId() == s.ID {
			member.Match = s.LastIndex
		}
		out.Members = append(out.Members, member)
	}
	return out
}

// memberHealth converts a member's raft status.
func memberHealth(raft Raft, m Member) *skep.ManagerHealth {
	h := &skep.ManagerHealth{
		NodeId: m.NodeID, Addr: m.Addr, RaftId: m.RaftID, Version: m.Version,
		Leader: m.RaftID == raft.Leader, Learner: m.Learner,
		MatchIndex: m.Match, DiskError: m.DiskError,
	}
	switch {
	case h.Leader, m.Reachability == api.RaftMemberStatus_REACHABLE:
		h.Reachability = skep.ManagerHealth_REACHABLE
	case m.Reachability == api.RaftMemberStatus_UNREACHABLE:
		h.Reachability = skep.ManagerHealth_UNREACHABLE
		if !m.UnreachableSince.IsZero() {
			h.UnreachableSince = timestamppb.New(m.UnreachableSince)
		}
	}
	if !h.Leader && raft.Commit > m.Match {
		h.Behind = raft.Commit - m.Match
	}
	return h
}
