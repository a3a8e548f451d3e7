package raft

import "skep/api"

// Status is a node's view of itself and its group.
type Status struct {
	// ID is this member's raft ID. Leader is the leader's, or zero if unknown.
	ID, Leader uint64
	Term       uint64
	// Applied ≤ Commit ≤ LastIndex are indexes of the log.
	Applied, Commit, LastIndex uint64
	// Members is sorted by raft ID and includes leadership and reachability.
	Members []*api.RaftMember
	// Learners and Removed are the IDs of non-voting and former members. The caller must
	// not modify them.
	Learners, Removed []uint64
	// Match is each follower's highest replicated index. It is set only on the leader.
	Match map[uint64]uint64
}

// Status returns the current status without blocking.
func (n *Node) Status() Status {
	applied, k, m := n.applied.Load(), n.published.Load(), n.members.Load()
	s := Status{
		ID: n.id, Leader: k.lead, Term: k.term,
		Applied: applied, Commit: k.commit, LastIndex: k.last,
		Learners: m.conf.GetLearners(), Removed: m.removed,
	}
	tracked := map[uint64]progress{}
	if p := n.followers.Load(); p != nil {
		tracked = *p
		s.Match = map[uint64]uint64{}
	}
	for _, member := range m.members {
		id := member.GetRaftId()
		p, isTracked := tracked[id]
		if isTracked && id != n.id {
			s.Match[id] = p.match
		}
		s.Members = append(s.Members, &api.RaftMember{
			RaftId: id, NodeId: member.GetNodeId(), Addr: member.GetAddr(),
			Status: &api.RaftMemberStatus{Leader: id == k.lead, Reachability: n.reachability(id, p, isTracked)},
		})
	}
	return s
}

// reachability combines the transport's reports with, on the leader, the member's
// recent activity.
func (n *Node) reachability(id uint64, p progress, tracked bool) api.RaftMemberStatus_Reachability {
	reachable, known := n.connectivity.get(id)
	switch {
	case id == n.id:
		return api.RaftMemberStatus_REACHABLE
	case tracked && p.active && (reachable || !known):
		return api.RaftMemberStatus_REACHABLE
	case tracked && p.known:
		return api.RaftMemberStatus_UNREACHABLE
	case !known:
		return api.RaftMemberStatus_UNKNOWN
	case reachable:
		return api.RaftMemberStatus_REACHABLE
	default:
		return api.RaftMemberStatus_UNREACHABLE
	}
}
