package status

import (
	"time"

	"skep/api"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// reportDelay is how long after its predecessor's end a task with local data may still wait for the node's report.
const reportDelay = 30 * time.Second

// waitsAsPlanned reports whether the tasks of svc are held up only by stops that a manager has ordered, as for
// a deploy, a move or a restore, and none of them for too long.
func waitsAsPlanned(now time.Time, s *store.Snapshot, svc *api.Service) bool {
	planned := false
	for t := range s.TasksOf(svc.GetId()) {
		if !model.Wanted(t.GetDesiredState()) {
			continue
		}
		if model.Disconnected(t) || claims.AwaitsDisk(t) {
			return false
		}
		isBlocked := t.GetStatus().GetState() <= api.TaskState_ASSIGNED && t.GetStatus().GetErr() != ""
		if !isBlocked {
			continue
		}
		if !claims.InTransfer(s, t) && !awaitsPredecessor(now, s, t) {
			return false
		}
		planned = true
	}
	return planned && !startsSlowly(now, s, svc)
}

// awaitsPredecessor reports whether a task that t replaces is stopping as planned, and so may hold its port or its data.
func awaitsPredecessor(now time.Time, s *store.Snapshot, t *api.Task) bool {
	for old := range s.TasksOf(t.GetServiceId()) {
		if n, _ := s.Nodes.Get(old.GetNodeId()); model.NodeLost(n) || !givesWayTo(old, t) {
			continue
		}
		if !model.Terminal(old.GetStatus().GetState()) {
			return true
		}
		if claims.MayHaveLocalData(t.GetSpec()) && now.Sub(model.StateChangedAt(old)) < reportDelay {
			return true
		}
	}
	return false
}

// givesWayTo reports whether old has exited by design, or was told to stop so that t can run and not because of its node.
func givesWayTo(old, t *api.Task) bool {
	if old.GetDesiredState() == api.TaskState_REMOVE { // the service was scaled down, and up again
		return true
	}
	isGlobal := t.GetSlot() == 0
	if old.GetSlot() != t.GetSlot() || isGlobal && old.GetNodeId() != t.GetNodeId() {
		return false
	}
	if state.RoutineExit(old) {
		return true
	}
	switch state.StopOf(old).Code {
	case state.StopUpdated, state.StopRolledBack, state.StopRebalanced, state.StopVolumeMoved, state.StopDataRestored,
		state.StopSocketRecreated, state.StopSocketRedirected, state.StopSocketRestored, state.StopSocketTakenOver:
		return true
	default:
		return false
	}
}
