package fencing

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// A hold keeps a replica with data stopped after 'docker stop', as a backup script expects. The ended task goes on
// blocking its slot, so its replacement is prepared and waits.

// Held reports whether the replica of t stays stopped because of 'docker stop'.
func Held(t *api.Task) bool { return state.EndedContainerOf(t).Held }

// mayHold reports whether t gets a hold if a client has stopped it. Only the first reply after its end decides that.
func mayHold(s *store.Snapshot, t *api.Task) bool {
	if justEnded := (state.EndedContainer{BlocksSlot: true}); state.EndedContainerOf(t) != justEnded {
		return false
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	if state.IsOneOff(svc.GetSpec()) || state.HasStopReason(t) {
		return false
	}
	return endedWithoutOrder(t) && !holdIsOver(s, t)
}

// beginHold changes the caller's copy t.
func beginHold(t *api.Task) {
	state.SetStopped(t, state.Stop{Code: state.StopFromOutside})
	state.SetEndedContainer(t, state.EndedContainer{BlocksSlot: true, Held: true, StoppedAt: model.StateChangedAt(t)})
}

// holdIsOver reports whether the slot of t must no longer wait for 'docker start'. An update, a stop, a move and a drain
// all show in the slot, because they stop the replacement that waits. So does a node that goes down, but that node may only
// be cut off while its script still copies the data. The hold then lasts until the slot gets another node.
func holdIsOver(s *store.Snapshot, t *api.Task) bool {
	n, _ := s.Nodes.Get(t.GetNodeId())
	if n == nil || !pair.MachineOf(s.Nodes.Get, n).Paired() {
		return true
	}
	if t.GetDesiredState() >= api.TaskState_REMOVE {
		return true
	}
	return slices.ContainsFunc(restOfSlot(s, t), func(other *api.Task) bool {
		isEarlier := model.ByCreation(other, t) < 0
		if isEarlier {
			return isLive(other)
		}
		if state.StopOf(other).Code == state.StopNodeDown {
			return false
		}
		failsOver := model.NodeLost(n) && other.GetNodeId() != "" && other.GetNodeId() != t.GetNodeId()
		return failsOver || !waitsToStart(other)
	})
}

func waitsToStart(t *api.Task) bool {
	return !toldToStart(t) && t.GetStatus().GetState() <= api.TaskState_READY
}

// withoutHold returns a copy of t whose container is locked next, like that of any task that a manager has stopped.
func withoutHold(t *api.Task) *api.Task {
	t = model.Shallow(t)
	state.SetEndedContainer(t, state.EndedContainer{BlocksSlot: true})
	return t
}

// EndHolds lets the replicas of a service start, if 'docker stop' has kept them stopped.
func EndHolds(ctx context.Context, st *store.Store, serviceID string) error {
	return write(ctx, st, func(s *store.Snapshot) (changed []*api.Task) {
		for t := range s.TasksOf(serviceID) {
			if Held(t) {
				changed = append(changed, withoutHold(t))
			}
		}
		return changed
	})
}

// EndHoldsAfterRestart does the same for an engine that has restarted. It also has the tasks that wait replaced, because an
// agent begins to remove their containers when it shuts down, and would report them as finished without starting them.
func EndHoldsAfterRestart(ctx context.Context, st *store.Store, nodeID string) error {
	return write(ctx, st, func(s *store.Snapshot) (changed []*api.Task) {
		for t := range s.TasksOn(nodeID) {
			if !Held(t) {
				continue
			}
			changed = append(changed, withoutHold(t))
			if next := replacement(s, t); next.GetNodeId() != "" {
				next = model.Shallow(next)
				state.SetStopped(next, state.Stop{Code: state.StopEngineRestarted})
				changed = append(changed, next)
			}
		}
		return changed
	})
}
