package insight

import (
	"cmp"
	"fmt"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
)

func isDown(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_DOWN }

func isDrained(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN }

// node returns the node that runs the tasks of the machine with the given ID, or nil.
func (f *facts) node(id string) *api.Node {
	for _, m := range f.machines {
		if m.Engine.GetId() == id {
			return m.Engine
		}
	}
	return nil
}

// checkNodes reports the nodes that are down. Other checks report unreachable managers, and an engine that is
// down without its swarmd.
func (h *healthCheck) checkNodes() {
	reported := map[string]bool{}
	for _, p := range h.response.Problems {
		reported[p.Id] = true
	}
	for _, m := range h.machines {
		about := ofNode(nodeDown, m.Engine.GetId())
		if !isDown(m.Engine) || reported[about.id] {
			continue
		}
		name := state.NodeName(m.Engine)
		next := fmt.Sprintf("start it again; if it is permanently lost, run 'swarmctl node rm %s'", name)
		if isDrained(m.Engine) {
			h.problem(about, skep.Problem_NOTE, fmt.Sprintf("node %s is down", name), "it is drained", next)
			continue
		}
		h.problem(about, skep.Problem_WARNING, fmt.Sprintf("node %s is down", name),
			cmp.Or(m.Engine.GetStatus().GetMessage(), "it sends no heartbeats"), next)
	}
}
