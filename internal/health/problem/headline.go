package problem

import (
	"cmp"
	"strings"

	"skep/api/skep"
)

// Headline returns the sentence with which a health report opens: the worst thing that is true.
func Headline(h *skep.ClusterHealthResponse) string {
	return cmp.Or(h.Headline, h.Verdict)
}

// Leaderless builds a health report from a node's own status, for use when no leader provides one.
func Leaderless(node *skep.StatusResponse, reason string) *skep.ClusterHealthResponse {
	h := &skep.ClusterHealthResponse{
		State:   skep.ClusterHealthResponse_NO_QUORUM,
		Verdict: "The swarm cannot be changed: it has no leader.",
		Problems: []*skep.Problem{{
			Severity: skep.Problem_CRITICAL, What: "there is no leader", Why: reason,
			Next: QuorumLost.Remedy(""),
		}},
	}
	if node.State == skep.StatusResponse_LOCKED {
		h.Verdict = "This manager is locked."
		h.Problems[0].What, h.Problems[0].Next = "this manager cannot decrypt its state", "unlock it with 'swarmctl cluster unlock'"
	}
	h.Headline = h.Verdict
	if node.Addr != "" {
		h.Managers = append(h.Managers, &skep.ManagerHealth{NodeId: node.NodeId, Addr: node.Addr, Version: node.Version, Reachability: skep.ManagerHealth_REACHABLE})
	}
	for _, addr := range node.Managers {
		if addr != node.Addr {
			h.Managers = append(h.Managers, &skep.ManagerHealth{Addr: addr})
		}
	}
	if node.Message != "" && !strings.Contains(h.Problems[0].Why, node.Message) {
		h.Problems = append(h.Problems, &skep.Problem{Severity: skep.Problem_NOTE, What: "this node is not ready", Why: node.Message})
	}
	return h
}
