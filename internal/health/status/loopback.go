package status

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/loopback"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// loopbackState returns CONVERGED if the node of each running task of svc has confirmed that its loopback ports are
// open. Otherwise it also returns the reason.
func loopbackState(s *store.Snapshot, svc *api.Service) (skep.ServiceConvergence_State, string) {
	if ports, _ := state.LoopbackPorts(svc.GetSpec().GetTask()); len(ports) == 0 {
		return skep.ServiceConvergence_CONVERGED, ""
	}
	for _, t := range slices.SortedFunc(s.TasksOf(svc.GetId()), model.ByCreation) {
		n, exists := s.Nodes.Get(t.GetNodeId())
		if !exists || t.GetStatus().GetState() != api.TaskState_RUNNING || !model.Wanted(t.GetDesiredState()) {
			continue
		}
		ports, _ := state.LoopbackPorts(t.GetSpec())
		m, node := pair.MachineOf(s.Nodes.Get, n), state.NodeName(n)
		switch taken := loopback.PortsError(m.Problem()).About(store.NameOf(svc)); {
		case len(ports) == 0, !m.ServesLoopback() && model.IsGlobal(svc.GetSpec()): // only paired nodes were promised
		case !m.ServesLoopback():
			return skep.ServiceConvergence_STALLED, "its loopback ports are closed, because node " + node +
				" has no swarmd with --engine that serves them"
		case model.NodeLost(m.Swarmd):
			return skep.ServiceConvergence_STALLED, "its loopback ports are closed, because swarmd on node " + node + " is down"
		case m.OpenPorts().Has(store.NameOf(svc), ports):
		case taken != "":
			return skep.ServiceConvergence_STALLED, "on node " + node + ", " + taken
		default:
			return skep.ServiceConvergence_PROGRESSING, "swarmd on node " + node + " has not opened its loopback ports yet"
		}
	}
	return skep.ServiceConvergence_CONVERGED, ""
}
