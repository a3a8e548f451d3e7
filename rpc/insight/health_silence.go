package insight

import (
	"fmt"

	"skep/api"
	"skep/control/dispatch"
)

// maxNamed limits the nodes that one problem lists.
const maxNamed = 5

// checkSilence reports the nodes that the dispatcher has not marked down because of a mass silence.
func (h *healthCheck) checkSilence() {
	var names []string
	for _, m := range h.machines {
		if m.Engine.GetStatus().GetState() == api.NodeStatus_DISCONNECTED {
			names = append(names, nodeName(m.Engine))
		}
	}
	silent := len(names)
	if silent == 0 {
		return
	}
	if silent > maxNamed {
		names = append(names[:maxNamed], fmt.Sprintf("%d more", silent-maxNamed))
	}
	h.failure(ofSwarm("mass-silence"),
		fmt.Sprintf("many nodes went silent together; %d of %d still disconnected: %s", silent, len(h.machines), joinNames(names)),
		fmt.Sprintf("the network or the managers may be at fault, so replacement is slowed: they are marked down %d at a time, every %v",
			dispatch.ReleaseBatch(len(h.machines)), dispatch.ReleaseInterval),
		"check the network and the managers' load; to replace a lost node's tasks now, run 'swarmctl node rm --force NODE'")
}
