package fencing

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// ordersFor returns the orders for the tasks of a node. The newest of those that have ended come first, because
// replacements wait for them.
func ordersFor(s *store.Snapshot, nodeID string) *skep.NodeGuardContainers {
	orders := &skep.NodeGuardContainers{Stops: stopsFor(s, nodeID)}
	for _, t := range slices.Backward(slices.SortedFunc(s.TasksOn(nodeID), model.ByCreation)) {
		if hasEnded(t) {
			orders.Tasks = append(orders.Tasks, orderFor(s, t))
		}
	}
	return orders
}

func orderFor(s *store.Snapshot, t *api.Task) *skep.EndedTask {
	order := &skep.EndedTask{TaskId: t.GetId(), EndedWithoutOrder: endedWithoutOrder(t), MayHold: mayHold(s, t)}
	next := replacement(s, t)
	if next == nil || isJob(t) || Held(t) {
		return order
	}
	order.Lock = HasData(s, t)
	if !finishedByItself(t) {
		order.StopGrace = durationpb.New(graceOf(s, t, next))
	}
	return order
}

// graceOf returns how long the container of t may take to stop. It gets no time if its replacement may be using the
// same data already, because a database writes most while it shuts down.
func graceOf(s *store.Snapshot, t, next *api.Task) time.Duration {
	if HasData(s, t) && toldToStart(next) && next.GetNodeId() == t.GetNodeId() {
		return 0
	}
	return model.StopGrace(t.GetSpec())
}

// GetsStopped reports whether the container of the ended task t is stopped if it runs.
func GetsStopped(s *store.Snapshot, t *api.Task) bool { return orderFor(s, t).StopGrace != nil }

// replacement returns the task that runs or is about to run in the slot of t, other than t. It returns nil if there is none.
func replacement(s *store.Snapshot, t *api.Task) *api.Task {
	for _, other := range restOfSlot(s, t) {
		if isLive(other) {
			return other
		}
	}
	return nil
}

// WasReplaced reports whether the slot of t, which was stopped from outside, has a live task or has had one since.
func WasReplaced(s *store.Snapshot, t *api.Task) bool {
	stoppedAt := state.EndedContainerOf(t).StoppedAt
	return slices.ContainsFunc(restOfSlot(s, t), func(other *api.Task) bool {
		return isLive(other) || !other.GetMeta().GetCreatedAt().AsTime().Before(stoppedAt)
	})
}

// restOfSlot returns the other tasks in the slot of t, oldest first.
func restOfSlot(s *store.Snapshot, t *api.Task) []*api.Task {
	svc, exists := s.Services.Get(t.GetServiceId())
	if !exists {
		return nil
	}
	slot := s.TasksInSlot(svc.GetId(), t.GetSlot())
	if model.IsGlobal(svc.GetSpec()) {
		slot = s.TasksOn(t.GetNodeId())
	}
	return slices.DeleteFunc(slices.SortedFunc(slot, model.ByCreation), func(other *api.Task) bool {
		return other.GetServiceId() != svc.GetId() || other.GetId() == t.GetId()
	})
}

// HasData reports whether t can write to a volume or a folder that its replacement would get too.
func HasData(s *store.Snapshot, t *api.Task) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	return claims.WritesLastingData(svc, t)
}

// hasEnded reports whether the engine of t is done with its container. It has yet to stop that of an orphaned task.
func hasEnded(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	return t.GetSpec().GetContainer() != nil && model.Terminal(reached) && reached != api.TaskState_ORPHANED
}

func isLive(t *api.Task) bool {
	return model.Wanted(t.GetDesiredState()) && !model.Terminal(t.GetStatus().GetState())
}

func isJob(t *api.Task) bool { return t.GetJobIteration() != nil }

func toldToStart(t *api.Task) bool { return t.GetDesiredState() > api.TaskState_READY }

// endedWithoutOrder reports whether the container of t exited although neither the leader nor its health check had it stopped.
func endedWithoutOrder(t *api.Task) bool {
	reached := t.GetStatus().GetState()
	if reached != api.TaskState_COMPLETE && reached != api.TaskState_FAILED {
		return false
	}
	if state.WaitOf(t).EndedByLeader() || state.Unhealthy(t) {
		return false
	}
	return !state.HasStopReason(t) || Held(t) || state.StopOf(t).Code == state.StopRestartedFromOutside
}

// finishedByItself reports whether t was one-off work, such as a migration, that has succeeded.
func finishedByItself(t *api.Task) bool {
	if t.GetStatus().GetState() != api.TaskState_COMPLETE || PolicyReplaces(t) {
		return false
	}
	interrupted := state.HasStopReason(t) || state.EndedContainerOf(t).StoppedFromOutside()
	return endedWithoutOrder(t) && !interrupted
}

// PolicyReplaces reports whether the restart policy of t asks for a replacement after the way in which it has exited.
func PolicyReplaces(t *api.Task) bool {
	policy := t.GetSpec().GetRestart()
	if policy == nil || policy.GetCondition() == api.RestartPolicy_ANY {
		return true
	}
	return policy.GetCondition() == api.RestartPolicy_ON_FAILURE && t.GetStatus().GetState() != api.TaskState_COMPLETE
}
