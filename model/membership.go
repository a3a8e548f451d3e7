package model

import (
	"slices"

	"skep/api"
)

// runtimePlugin is the plugin type under which swarmd advertises its runtimes. A Docker Engine
// advertises none.
const runtimePlugin = "Runtime"

// RunsSwarmd reports whether n has registered as a swarmd rather than a Docker Engine.
func RunsSwarmd(n *api.Node) bool {
	return slices.ContainsFunc(n.GetDescription().GetEngine().GetPlugins(), func(p *api.PluginDescription) bool {
		return p.GetType() == runtimePlugin
	})
}

// CheckPromotion returns a Precondition error unless n is known to run swarmd. A promoted Docker
// Engine would start its own manager, which cannot share a raft log with Skep.
func CheckPromotion(n *api.Node) error {
	if RunsSwarmd(n) {
		return nil
	}
	if n.GetDescription() == nil {
		return Errorf(Precondition, "node %.80q can't be promoted: it has not connected yet; wait until it is ready", n.GetId())
	}
	return Errorf(Precondition, "node %.80q can't be promoted: it runs a Docker Engine, whose manager is not compatible with Skep; on its host, run 'swarmd --engine /var/run/docker.sock --join-addr MANAGER:4242 --join-token-file FILE' with the worker token, then promote it again", n.GetId())
}

// Quorum describes the voters that remain after a membership change.
type Quorum struct {
	// Left is the number of remaining voters. Reachable excludes those known to be unreachable.
	Left, Reachable int
}

// QuorumWithout counts members, excluding the given raft IDs. Callers should exclude learners
// too. A member of unknown reachability counts as reachable.
func QuorumWithout(members []*api.RaftMember, leaving ...uint64) Quorum {
	var q Quorum
	for _, m := range members {
		if slices.Contains(leaving, m.GetRaftId()) {
			continue
		}
		q.Left++
		if m.GetStatus().GetReachability() != api.RaftMemberStatus_UNREACHABLE {
			q.Reachable++
		}
	}
	return q
}

// HasMajority reports whether a majority of the remaining voters is reachable.
func (q Quorum) HasMajority() bool { return q.Left > 0 && q.Reachable >= q.Left/2+1 }

// CheckDemotion returns a Precondition error if n is the last manager or demoting it would lose
// quorum, and NotFound if n is not a raft member. Learners and managers that are already being
// demoted do not count toward quorum. wanted returns a node's desired role.
func CheckDemotion(n *api.Node, members []*api.RaftMember, learners []uint64, managers int, wanted func(nodeID string) (api.NodeRole, bool)) error {
	if n.GetRole() == api.NodeRole_MANAGER && managers == 1 {
		return Errorf(Precondition, "attempting to demote the last manager of the swarm: promote another node first")
	}
	leaving := slices.Clone(learners)
	member, others := false, 0
	for _, m := range members {
		if m.GetNodeId() == n.GetId() {
			member = true
			leaving = append(leaving, m.GetRaftId())
			continue
		}
		if role, ok := wanted(m.GetNodeId()); !ok || role == api.NodeRole_WORKER {
			leaving = append(leaving, m.GetRaftId())
			others++
		}
	}
	if !member {
		return Errorf(NotFound, "node %.80q is not a member of raft yet: wait until its promotion completes, then demote it", n.GetId())
	}
	q := QuorumWithout(members, leaving...)
	switch {
	case q.HasMajority():
		return nil
	case q.Left == 0:
		return Errorf(Precondition, "attempting to demote the last manager of the swarm: the others are being demoted (%d) or still catching up (%d); promote another node, or wait for one to catch up", others, len(learners))
	default:
		return Errorf(Precondition, "demoting node %.80q would leave %d reachable managers of %d (%d more are being demoted) and lose quorum: restore the unreachable managers first", n.GetId(), q.Reachable, q.Left, others)
	}
}
