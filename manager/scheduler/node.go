package scheduler

import (
	"skep/api"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
)

// node tracks the capacity and usage of a node. object is nil if tasks refer to a node that is not in
// the store.
type node struct {
	index  int // in view.nodes
	id     string
	object *api.Node
	// partner is the other half of a pair. Change it with setPartner.
	partner *node
	// stopping means that its engine is about to stop, and starts nothing until it is back.
	stopping bool

	fit.Room

	held    int32            // tasks that hold resources
	active  int32            // held tasks that are meant to run, and have no staged replacement
	volumes map[*volume]bool // in use by its tasks
	pinned  queue            // IDs of pending preassigned tasks

	pools []*pool // pools that contain it
}

// setObject updates the stored node and its capacity.
func (n *node) setObject(object *api.Node) {
	n.object = object
	n.stopping = pair.Machine{Engine: object}.EngineStopping()
	n.SetCapacity(object)
}

// setPartner sets the other half of n's pair, or nil.
func (n *node) setPartner(partner *node) {
	n.partner, n.Partner = partner, nil
	if partner != nil {
		n.Partner = &partner.Room
	}
}

// delegates reports whether the other half of n's pair is the one to consider for d.
// Explanations skip n then, so that they count each machine once.
func (n *node) delegates(d *requirements) bool {
	return n.partner != nil && pair.Listed(n.object) != (d.runtime == model.RuntimeContainer)
}

// unreferenced reports whether the node is removed and no task refers to it.
func (n *node) unreferenced() bool { return n.object == nil && n.held == 0 && n.pinned.len() == 0 }

// account adds (sign 1) or subtracts (sign -1) the resources of t.
func (n *node) account(t *api.Task, sign int32) {
	n.held += sign
	if sign > 0 {
		n.Occupy(t)
	} else {
		n.Release(t)
	}
	if active(t) && !state.StopsFirst(t) {
		n.active += sign
	}
}

// holds reports whether t holds resources on its node.
func holds(t *api.Task) bool {
	return t.GetNodeId() != "" && model.HoldsResources(t.GetStatus().GetState())
}

// active reports whether t counts towards its node's load.
func active(t *api.Task) bool {
	return holds(t) && t.GetDesiredState() <= api.TaskState_COMPLETE
}

// pending reports whether t is waiting to be scheduled.
func pending(t *api.Task) bool {
	return t.GetStatus().GetState() == api.TaskState_PENDING && t.GetDesiredState() <= api.TaskState_COMPLETE && !deferred(t)
}

// leaving reports whether t is about to be replaced, and so must not affect the spread of its service.
func leaving(t *api.Task) bool { return state.Outgoing(t) || model.Disconnected(t) }

// deferred reports whether t is an unstaged replacement that competes with its predecessor for
// resources or host ports. Scheduling it before the predecessor exits could rule out the best node.
func deferred(t *api.Task) bool {
	if t.GetDesiredState() != api.TaskState_READY || t.GetNodeId() != "" || state.Replaces(t) == "" || fit.Staged(t) {
		return false
	}
	needs := fit.NeedsOf(t.GetSpec(), t.GetEndpoint().GetPorts())
	return needs.Competes()
}

// sameUsage reports whether two versions of a task are accounted identically.
func sameUsage(prev, cur *api.Task) bool {
	return prev.GetNodeId() == cur.GetNodeId() && prev.GetServiceId() == cur.GetServiceId() && holds(prev) == holds(cur) && active(prev) == active(cur) &&
		prev.GetSpec() == cur.GetSpec() && prev.GetEndpoint() == cur.GetEndpoint() && leaving(prev) == leaving(cur) &&
		fit.Staged(prev) == fit.Staged(cur) && state.StopsFirst(prev) == state.StopsFirst(cur) &&
		sameSlice(prev.GetAssignedGenericResources(), cur.GetAssignedGenericResources()) && sameSlice(prev.GetVolumes(), cur.GetVolumes())
}

// sameSlice reports whether two slices have the same backing array and length.
func sameSlice[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
