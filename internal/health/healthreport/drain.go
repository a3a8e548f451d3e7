package healthreport

import (
	"fmt"
	"strings"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/machine/drainsilence"
	"skep/internal/project/placement"
	"skep/internal/state"
)

// drainedCause starts the cause of a problem that follows from a drain. No problem has such an ID, so receivers
// hear nothing.
const drainedCause = "node-drained/"

// isSilenced reports whether n is drained, and its absence is still expected.
func (h *check) isSilenced(n *api.Node) bool {
	if h.Snapshot == nil {
		return isDrained(n)
	}
	return drainsilence.Covers(h.Snapshot, n, h.Now)
}

// explainDrains names the drain in the problems of the services that wait for a drained node. Once its silence is
// over, all problems that follow from it stand by themselves.
func (h *check) explainDrains() {
	for _, p := range h.response.Problems {
		// The cause ends with the ID of a node, which is down, drained or both.
		_, id, _ := strings.Cut(p.CausedBy, "/")
		n := h.node(id)
		if p.ServiceId != "" && isDrained(n) {
			condition := "drained;"
			if isDown(n) {
				condition = "down and drained; start it, and"
			}
			p.Next = fmt.Sprintf("it needs node %s, which is %s end the drain with 'swarmctl node activate %s'",
				state.NodeName(n), condition, h.ofNode(id).name)
			svc, _ := h.Snapshot.Services.Get(p.ServiceId)
			if advice := placement.PlatformAdvice(h.Snapshot, svc.GetSpec(), n); advice != "" && !h.staysAnyway(svc) {
				p.Next += "; " + advice
			}
		}
		if p.CausedBy == drainedCause+id && !h.isSilenced(n) {
			p.CausedBy = ""
		}
	}
}

// staysAnyway reports whether svc would wait for its machine even if another one could run its image.
func (h *check) staysAnyway(svc *api.Service) bool {
	s := h.Snapshot
	return claims.HasLocalData(svc) && claims.WaitsForData(s, svc) || placement.New(s, claims.NewIndex(s)).TieOf(svc).Waits
}
