package healthreport

import (
	"fmt"
	"strings"

	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/state"
)

// checkAssumptions reports the engines on which swarmd has not found something that Docker does not document.
func (h *check) checkAssumptions() {
	if h.Snapshot == nil {
		return
	}
	x := claims.NewIndex(h.Snapshot)
	for _, n := range h.listed {
		unmet := x.Inventory(n.GetId()).GetReport().GetUnmetAssumptions()
		if len(unmet) == 0 || !x.Reports(n) {
			continue
		}
		version := n.GetDescription().GetEngine().GetEngineVersion()
		h.report(finding{
			kind: problem.EngineUnfamiliar, about: h.ofNode(n.GetId()),
			what: fmt.Sprintf("Docker %s on node %s does not work as Skep expects", version, state.NodeName(n)),
			why:  strings.Join(unmet, "; "),
		})
	}
}
