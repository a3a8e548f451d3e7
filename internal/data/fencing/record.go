package fencing

import (
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// NoteEnd makes next block its slot if it is a task with data that has just ended on a paired engine. next is the
// caller's copy of the stored task prev, with the status that its node has reported.
func NoteEnd(s *store.Snapshot, prev, next *api.Task) {
	justEnded := hasEnded(next) && !model.Terminal(prev.GetStatus().GetState())
	if !justEnded || isJob(next) || !HasData(s, next) {
		return
	}
	n, _ := s.Nodes.Get(next.GetNodeId())
	if m := pair.MachineOf(s.Nodes.Get, n); m.Paired() && m.Engine == n {
		state.SetEndedContainer(next, state.EndedContainer{BlocksSlot: true})
	}
}

// changesFor returns the tasks that the reply of a node to some orders changes.
func changesFor(s *store.Snapshot, nodeID string, orders *skep.NodeGuardContainers, reply *skep.GuardedContainers, now time.Time) []*api.Task {
	asked := map[string]bool{}
	for _, order := range orders.GetTasks() {
		asked[order.TaskId] = true
	}
	changed := answeredStops(s, orders.GetStops(), reply, now)
	for stored := range s.TasksOn(nodeID) {
		t := model.Shallow(stored)
		if slices.Contains(reply.GetHeld(), t.GetId()) && mayHold(s, t) {
			beginHold(t)
		}
		if asked[t.GetId()] { // the reply says nothing about a task that has ended since
			state.SetEndedContainer(t, containerOf(s, t, reply))
		}
		if wasStartedAgain(t, reply) && restartsReplica(s, t) {
			markRestarted(t)
		}
		gotReason := state.StopText(t) != state.StopText(stored)
		if gotReason || state.EndedContainerOf(t) != state.EndedContainerOf(stored) {
			changed = append(changed, t)
		}
		if !gotReason {
			continue
		}
		if next := replacement(s, t); next != nil && state.Crashes(next)+state.Tries(next) > 0 {
			changed = append(changed, withoutCrashes(next))
		}
	}
	return changed
}

// markRestarted gives the caller's copy t the stop reason for which it is replaced at once.
func markRestarted(t *api.Task) {
	c := state.EndedContainerOf(t)
	c.Held = false
	state.SetEndedContainer(t, c)
	state.SetStopped(t, state.Stop{Code: state.StopRestartedFromOutside})
}

// containerOf returns the record of the ended task t after a reply.
func containerOf(s *store.Snapshot, t *api.Task, reply *skep.GuardedContainers) state.EndedContainer {
	c := state.EndedContainerOf(t)
	c.RunsAgain = slices.Contains(reply.GetRunning(), t.GetId())
	if slices.Contains(reply.GetStopped(), t.GetId()) && endedWithoutOrder(t) && !c.StoppedFromOutside() {
		c.StoppedAt = model.StateChangedAt(t)
	}
	switch {
	case isJob(t): // its runs may overlap
	case c.Held:
		c.BlocksSlot = true
	case c.RunsAgain:
		c.BlocksSlot = HasData(s, t) || occupiesMachine(t)
	case slices.Contains(reply.GetLocked(), t.GetId()), !HasData(s, t):
		c.BlocksSlot = false
	case model.Wanted(t.GetDesiredState()): // the orchestrator has yet to decide on a replacement
	case replacement(s, t) == nil:
		c.BlocksSlot = false
	}
	return c
}

// wasStartedAgain reports whether the container of t was started after a stop. The node forgets a stop when its engine restarts.
func wasStartedAgain(t *api.Task, reply *skep.GuardedContainers) bool {
	c := state.EndedContainerOf(t)
	return slices.Contains(reply.GetRestarted(), t.GetId()) || c.StoppedFromOutside() && c.RunsAgain
}

// occupiesMachine reports whether the container of t has a port or a device without which its replacement would fail.
func occupiesMachine(t *api.Task) bool {
	onHostNetwork := slices.ContainsFunc(t.GetNetworks(), func(a *api.NetworkAttachment) bool {
		return store.NameOf(a.GetNetwork()) == "host"
	})
	return onHostNetwork || len(model.HostPorts(t)) > 0 || state.HasHostSettings(t.GetSpec())
}

// restartsReplica reports whether it counts as a restart of its replica that the container of t was stopped and started.
func restartsReplica(s *store.Snapshot, t *api.Task) bool {
	if Held(t) {
		return true
	}
	if isJob(t) || state.HasStopReason(t) || t.GetDesiredState() >= api.TaskState_REMOVE {
		return false
	}
	if !hasEnded(t) {
		// The engine has yet to report the exit, or has missed it while it waited for the health check.
		return isLive(t) && !state.WaitOf(t).EndedByLeader()
	}
	next := replacement(s, t)
	if state.Unhealthy(t) {
		return next == nil // otherwise it counts as the failure that it was
	}
	alreadyReplaced := next != nil && toldToStart(next)
	return state.EndedContainerOf(t).StoppedFromOutside() && !alreadyReplaced
}

// withoutCrashes returns a copy of the replacement of a task that a client has ended. The orchestrator took that end for a crash.
func withoutCrashes(next *api.Task) *api.Task {
	next = model.Shallow(next)
	state.ClearCrashes(next)
	return next
}

// changesWithoutReply returns the tasks of a node that change because nothing is known about their containers any more.
// A hold stays, because a script may still be copying the data.
func changesWithoutReply(s *store.Snapshot, nodeID string) []*api.Task {
	var changed []*api.Task
	for t := range s.TasksOn(nodeID) {
		c := state.EndedContainerOf(t)
		if c.Held {
			continue
		}
		if c.BlocksSlot || c.RunsAgain {
			t = model.Shallow(t)
			state.SetEndedContainer(t, state.EndedContainer{StoppedAt: c.StoppedAt})
			changed = append(changed, t)
		} else if awaitsConfirmation(t) {
			t = model.Shallow(t)
			state.CancelDirectStop(t)
			changed = append(changed, t)
		}
	}
	return changed
}

// dueChanges returns the tasks of a node whose hold or direct stop is over, whatever its swarmd says.
func dueChanges(s *store.Snapshot, nodeID string, now time.Time) []*api.Task {
	var changed []*api.Task
	for t := range s.TasksOn(nodeID) {
		if Held(t) && holdIsOver(s, t) {
			changed = append(changed, withoutHold(t))
		} else if stopIsOverdue(t, now) {
			t = model.Shallow(t)
			state.CancelDirectStop(t)
			changed = append(changed, t)
		}
	}
	return changed
}
