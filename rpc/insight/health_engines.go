package insight

import (
	"fmt"
	"iter"
	"net"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/gossip"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// machinesOf groups nodes into machines, ordered by name.
func machinesOf(nodes iter.Seq[*api.Node]) []pair.Machine {
	all := slices.Collect(nodes)
	byID := make(map[string]*api.Node, len(all))
	for _, n := range all {
		byID[n.GetId()] = n
	}
	lookup := func(id string) (*api.Node, bool) { return byID[id], byID[id] != nil }
	machines := slices.Collect(pair.Machines(lookup, slices.Values(all)))
	slices.SortStableFunc(machines, func(a, b pair.Machine) int {
		return strings.Compare(state.NodeName(a.Engine), state.NodeName(b.Engine))
	})
	return machines
}

// checkEngines reports problems between a swarmd and the Docker Engine on its machine.
func (h *healthCheck) checkEngines() {
	for _, m := range h.machines {
		id, name := m.Engine.GetId(), state.NodeName(m.Engine)
		switch problem := m.Problem(); {
		case isDown(m.Swarmd) && !isDown(m.Engine) && m.Swarmd.GetRole() == api.NodeRole_WORKER:
			h.problem(ofNode("swarmd-down", id).because(m.Engine),
				skep.Problem_WARNING, fmt.Sprintf("swarmd on node %s is down", name),
				"its Docker Engine keeps running containers, but the node cannot become a manager",
				"start swarmd on "+name)
		case m.AddressMismatch() && !isDown(m.Swarmd):
			h.failure(ofNode("address-mismatch", id),
				fmt.Sprintf("swarmd and the Docker Engine of node %s use different addresses", name),
				problem+"; overlay networks break if the other engines cannot reach that address",
				fmt.Sprintf("restore the flag, or move the engine: on %s, run 'docker swarm leave' on Docker's own socket, "+
					"which stops its tasks; swarmd joins it again; then run 'swarmctl node rm %s'", name, m.Engine.GetId()))
		case problem != "" && !isDown(m.Swarmd):
			h.problem(ofNode("engine-problem", id).because(m.Engine),
				skep.Problem_WARNING, fmt.Sprintf("node %s has a problem with its Docker Engine", name),
				problem, fmt.Sprintf("fix that on %s; swarmd keeps checking the engine", name))
		case isDown(m.Engine) && isDrained(m.Engine): // planned; checkNodes notes it
		case isDown(m.Engine) && !isDown(m.Swarmd):
			h.problem(ofNode(nodeDown, id),
				skep.Problem_WARNING, fmt.Sprintf("the Docker Engine of node %s is down", name),
				"it sends no heartbeats, so the node runs no containers",
				"check dockerd and its log on "+name)
		case !m.Paired() && model.BuildsOverlays(m.Engine):
			h.checkUnpairedEngine(m.Engine)
		}
	}
}

func (h *healthCheck) checkUnpairedEngine(engine *api.Node) {
	for _, m := range h.managers {
		if host, _, err := net.SplitHostPort(m.Addr); err == nil && host == engine.GetStatus().GetAddr() {
			h.problem(ofNode("unpaired-engine", m.NodeId), skep.Problem_WARNING,
				fmt.Sprintf("manager %s shares its machine with an unpaired Docker Engine", m.name()),
				fmt.Sprintf("the machine counts as two nodes, the engine does not match node.role==manager, and with --gossip on both need port %d", gossip.Port),
				fmt.Sprintf("restart swarmd there with --engine; if that engine has left the swarm, run 'swarmctl node rm %s'", engine.GetId()))
		}
	}
}
