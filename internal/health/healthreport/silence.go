package healthreport

import (
	"fmt"

	"skep/api"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/manager/assignments"
)

// checkSilence reports the nodes that the dispatcher has not marked down because of a mass silence.
func (h *check) checkSilence() {
	var names []string
	for _, m := range h.machines {
		if m.Engine.GetStatus().GetState() == api.NodeStatus_DISCONNECTED {
			names = append(names, state.NodeName(m.Engine))
		}
	}
	if len(names) == 0 {
		return
	}
	h.report(finding{
		kind: problem.MassSilence,
		what: fmt.Sprintf("many nodes went silent together; %d of %d still disconnected: %s",
			len(names), len(h.machines), someNames(names)),
		why: fmt.Sprintf("the network or the managers may be at fault, so replacement is slowed: "+
			"they are marked down %d at a time, every %v", assignments.ReleaseBatch(len(h.machines)), assignments.ReleaseInterval),
	})
}
