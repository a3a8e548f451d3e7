package routing

import (
	"cmp"
	"slices"
	"time"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// silenceLimit is how long a task keeps its route if nothing on its machine answers. Such a machine is probably off,
// and visitors then wait in vain for a connection.
const silenceLimit = 5 * time.Minute

// keepsRoute reports whether t may still answer although its node is silent, as containers do while dockerd stalls.
func keepsRoute(s *store.Snapshot, t *api.Task, now time.Time) bool {
	node, exists := s.Nodes.Get(t.GetNodeId())
	if !exists || !runs(t) {
		return false
	}
	if !model.NodeLost(node) {
		return model.Disconnected(t) // the node has just returned
	}
	machine := pair.MachineOf(s.Nodes.Get, node)
	if machine.EngineStopping() || node.GetSpec().GetAvailability() == api.NodeSpec_DRAIN {
		return false
	}
	since := cmp.Or(state.DisconnectedAt(t), node.GetMeta().GetUpdatedAt().AsTime())
	if model.NodeLost(machine.Swarmd) && now.Sub(since) >= silenceLimit {
		return false
	}
	return model.Disconnected(t) || awaitsReplacement(s, t, since)
}

// awaitsReplacement reports whether t was stopped for a task that is now starting. It is false once a later task has
// ended during the silence: that one may have served, and visitors must not return to older data.
func awaitsReplacement(s *store.Snapshot, t *api.Task, silentSince time.Time) bool {
	if reason := state.StopOf(t); reason.Code != state.StopNodeDown && !reason.ByUpdate() {
		return false
	}
	starting := false
	for next := range s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
		if model.ByCreation(next, t) <= 0 {
			continue
		}
		status := next.GetStatus().GetState()
		if status >= api.TaskState_RUNNING && !model.StateChangedAt(next).Before(silentSince) {
			return false
		}
		if model.Wanted(next.GetDesiredState()) && model.HoldsResources(status) {
			starting = true
		}
	}
	return starting
}

// newestInSlot keeps a stall from sending visitors back to the old task of a handover. tasks must be oldest first.
func newestInSlot(tasks []*api.Task) (newest []*api.Task) {
	for i, t := range tasks {
		follows := func(next *api.Task) bool { return next.GetSlot() == t.GetSlot() && next.GetNodeId() == t.GetNodeId() }
		if !slices.ContainsFunc(tasks[i+1:], follows) {
			newest = append(newest, t)
		}
	}
	return newest
}
