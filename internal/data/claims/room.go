package claims

import (
	"slices"

	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// Room says when a node has the resources, host ports and replica allowance for a task.
type Room int

// The values of Room.
const (
	RoomNow Room = iota
	// RoomAfterStops means that tasks that are stopping hold the room.
	RoomAfterStops
	// RoomAfterPredecessor means that a wanted task of the same slot holds it.
	RoomAfterPredecessor
	NoRoom
)

// RoomFor returns when n has room for t, which has no node yet.
func RoomFor(s *store.Snapshot, n *api.Node, t *api.Task) Room {
	needs := fit.NeedsOf(t.GetSpec(), t.GetEndpoint().GetPorts())
	limit := t.GetSpec().GetPlacement().GetMaxReplicas()
	if !needs.Competes() && limit == 0 {
		return RoomNow
	}
	var holders []*api.Task
	for _, half := range pair.MachineOf(s.Nodes.Get, n).Nodes() {
		holders = slices.AppendSeq(holders, s.TasksOn(half.GetId()))
	}
	for when := range NoRoom {
		holders = slices.DeleteFunc(holders, func(o *api.Task) bool { return !occupiesNode(o) || roomFreedAt(o, t) <= when })
		if fit.Admits(n, t, holders) {
			return when
		}
	}
	return NoRoom
}

// canStart reports whether n can run t, at the latest once the tasks that t replaces have stopped.
func canStart(s *store.Snapshot, n *api.Node, t *api.Task) bool {
	return fit.Available(n) && model.Suits(n, t.GetSpec()) && RoomFor(s, n, t) != NoRoom
}

// roomFreedAt returns the stage at which the task o frees its room for t, or NoRoom if o stays.
func roomFreedAt(o, t *api.Task) Room {
	switch {
	case stopping(o):
		return RoomAfterStops
	case o.GetServiceId() == t.GetServiceId() && o.GetSlot() == t.GetSlot():
		return RoomAfterPredecessor
	}
	return NoRoom
}
