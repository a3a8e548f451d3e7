package directstop

import (
	"skep/api"
	"skep/internal/service/converge"
	"skep/internal/service/stopdelay"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Order has swarmd stop t, if that is possible. t is a private copy of a wanted task that the caller is about to stop.
func Order(s *store.Snapshot, t *api.Task) {
	if isPossible(s, t) {
		state.OrderDirectStop(t)
	}
}

func isPossible(s *store.Snapshot, t *api.Task) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	return isSingleWithoutSite(svc) && runsUndisturbed(t) && swarmdIsReady(s, t.GetNodeId())
}

func isSingleWithoutSite(svc *api.Service) bool {
	spec := svc.GetSpec()
	if !state.IsProjectSingleton(spec) {
		return false
	}
	return !converge.HasRouterLabel(spec) && stopdelay.Of(svc) == 0
}

// runsUndisturbed reports whether the container of t runs, and its agent has no order to stop it.
func runsUndisturbed(t *api.Task) bool {
	if t.GetSpec().GetContainer() == nil || t.GetStatus().GetState() != api.TaskState_RUNNING {
		return false
	}
	return model.Wanted(state.DesiredOnNode(t))
}

func swarmdIsReady(s *store.Snapshot, nodeID string) bool {
	n, _ := s.Nodes.Get(nodeID)
	m := pair.MachineOf(s.Nodes.Get, n)
	if !m.Paired() || m.Engine != n {
		return false
	}
	return m.Swarmd.GetStatus().GetState() == api.NodeStatus_READY
}
