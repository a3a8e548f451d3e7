package healthreport

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/health/explain"
	"skep/internal/health/problem"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/escape"
	"skep/store/collection"
)

func isDown(n *api.Node) bool { return n.GetStatus().GetState() == api.NodeStatus_DOWN }

func isDrained(n *api.Node) bool { return n.GetSpec().GetAvailability() == api.NodeSpec_DRAIN }

// checkNodes reports the nodes that are down, except the managers that are already reported as unreachable.
func (h *check) checkNodes() {
	for _, m := range h.machines {
		if isDown(m.Engine) && h.find(problem.NodeDown.ID(m.Engine.GetId())) == nil {
			f := h.downNode(m)
			if h.isDownOverAddress(m) { // it stands in for the mismatch, and is as grave
				f.worse = true
			}
			h.report(f)
		}
	}
}

func (h *check) downNode(m pair.Machine) finding {
	id, name := m.Engine.GetId(), state.NodeName(m.Engine)
	f := finding{
		kind: problem.NodeDown, about: h.ofNode(id), what: fmt.Sprintf("node %s is down", name),
		why: cmp.Or(m.Engine.GetStatus().GetMessage(), "it sends no heartbeats"), minor: h.isSilenced(m.Engine),
	}
	switch former := m.OnlyManager(); {
	case h.isWithdrawn(m) && !h.hasRejoined(m.Engine):
		f.what = fmt.Sprintf("node %s is refused", name)
		f.next = fmt.Sprintf("if you trust that machine, admit it again with 'swarmctl node add %s'; %s",
			escape.Argument("ssh://root@"+cmp.Or(m.Engine.GetStatus().GetAddr(), name)), h.ifLost(f.about))
	case awaitsAddress(m):
		return h.withoutAddress(problem.NodeDown, m)
	case !isDown(m.Swarmd) && m.AddressMismatch():
		f.what = fmt.Sprintf("the Docker Engine of node %s is down", name)
		f.why, f.next = "it uses an outdated address: "+mismatchCause(m), mismatchRemedy(m, f.about.name)
	case m.EngineHangs():
		f.what = fmt.Sprintf("the Docker Engine of node %s does not respond", name)
		f.why, f.next = "dockerd runs, but sends no heartbeats and answers no request", problem.EngineHangs.Remedy(name)
	case !isDown(m.Swarmd):
		f.what = fmt.Sprintf("the Docker Engine of node %s is down", name)
		f.why, f.next = "it sends no heartbeats, so the node runs no containers", explain.StartDocker(m)
	case h.isManager(id):
		f.next = "start it again; " + h.ifLost(f.about)
	case h.hasRejoined(m.Engine):
		f.what = fmt.Sprintf("the old node named %s is down", name)
		f.why = "a newer node has its name and address, so the machine has joined again"
		f.next = fmt.Sprintf("remove the old node with 'swarmctl node rm %s'", f.about.name)
	case former != "" && len(h.managers) == 1 && h.managers[0].Addr != former:
		f.why = fmt.Sprintf("the manager's address has changed from %s to %s, and the node has not been told", former, h.managers[0].Addr)
		f.next = fmt.Sprintf("on that machine, set --join-addr %s in /etc/default/swarmd and run 'systemctl restart swarmd'; "+
			"if it is permanently lost, run 'swarmctl node rm %s'", h.managers[0].Addr, f.about.name)
	default:
		f.next = "start it again; " + h.ifLost(f.about)
	}
	if f.minor {
		f.why = "it is drained"
	} else if isDrained(m.Engine) && len(h.machines) > 1 {
		f.why += "; it is drained, but the silence of the drain has ended"
		f.next = fmt.Sprintf("%s; to leave it off, run 'swarmctl node drain --silence 168h %s'",
			f.next, f.about.name)
	}
	return f
}

// isWithdrawn reports whether the restored swarm refuses m, because it was removed after the backup.
func (h *check) isWithdrawn(m pair.Machine) bool {
	return h.Snapshot != nil && collection.MachineWithdrawn(h.Snapshot, m)
}

// hasRejoined reports whether the machine of old now runs as another node, as after a restore.
func (h *check) hasRejoined(old *api.Node) bool {
	return slices.ContainsFunc(h.listed, func(n *api.Node) bool {
		sameMachine := state.NodeName(n) == state.NodeName(old) && n.GetStatus().GetAddr() == old.GetStatus().GetAddr()
		return sameMachine && !isDown(n) && n.GetMeta().GetCreatedAt().AsTime().After(old.GetMeta().GetCreatedAt().AsTime())
	})
}
