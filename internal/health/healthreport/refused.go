package healthreport

import (
	"fmt"
	"slices"

	"skep/internal/health/problem"
)

// RefusedNode is a node that asks for a session although it is not a member.
type RefusedNode struct{ Name, Host string }

// checkRefused reports all refused nodes in one problem.
func (h *check) checkRefused() {
	var names []string
	for _, r := range h.Refused {
		names = append(names, fmt.Sprintf("%s (%s)", r.Name, r.Host))
	}
	slices.Sort(names)
	names = slices.Compact(names) // a swarmd and its engine are one machine
	if len(names) == 0 {
		return
	}
	h.report(finding{
		kind: problem.NodesRefused, what: "the managers refuse nodes that are not members: " + someNames(names),
		why: "such a node was removed, or joined after the backup that the swarm was restored from; " +
			"it may still run tasks, which are not counted and may be second copies",
	})
}
