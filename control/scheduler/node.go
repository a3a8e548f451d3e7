package scheduler

import (
	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
)

// node tracks the capacity and usage of a node. object is nil if tasks refer to a node that is not in
// the store.
type node struct {
	index  int // in view.nodes
	id     string
	object *api.Node
	// partner is the other half of a pair. The two share CPU, memory and host ports.
	partner *node

	totalCPU, totalMem int64 // capacity

	held    int32 // tasks that hold resources
	active  int32 // held tasks that are meant to run
	cpu     int64 // reserved
	mem     int64
	generic model.GenericUse
	ports   map[port]int32
	volumes map[*volume]bool // in use by its tasks
	pinned  queue            // IDs of pending preassigned tasks

	pools []*pool // pools that contain it
}

func (n *node) resources() *api.Resources { return n.object.GetDescription().GetResources() }

// setObject updates the stored node and its capacity.
func (n *node) setObject(object *api.Node) {
	n.object = object
	n.totalCPU, n.totalMem = n.resources().GetNanoCpus(), n.resources().GetMemoryBytes()
}

func (n *node) freeCPU() int64 {
	if n.partner != nil {
		return n.totalCPU - n.cpu - n.partner.cpu
	}
	return n.totalCPU - n.cpu
}

func (n *node) freeMem() int64 {
	if n.partner != nil {
		return n.totalMem - n.mem - n.partner.mem
	}
	return n.totalMem - n.mem
}

func (n *node) portInUse(p port) bool {
	return n.ports[p] > 0 || n.partner != nil && n.partner.ports[p] > 0
}

// delegates reports whether the other half of n's pair is the one to consider for d.
// Explanations skip n then, so that they count each machine once.
func (n *node) delegates(d *requirements) bool {
	return n.partner != nil && pair.Hidden(n.object) == (d.runtime == model.RuntimeContainer)
}

// utilization returns the reserved fraction of CPU or memory, whichever is greater.
func (n *node) utilization() float64 {
	part := func(taken, all int64) float64 {
		if all <= 0 {
			return 0
		}
		return min(float64(taken)/float64(all), 1)
	}
	return max(part(n.totalCPU-n.freeCPU(), n.totalCPU), part(n.totalMem-n.freeMem(), n.totalMem))
}

// unreferenced reports whether the node is removed and no task refers to it.
func (n *node) unreferenced() bool { return n.object == nil && n.held == 0 && n.pinned.len() == 0 }

// account adds (sign 1) or subtracts (sign -1) the resources of t.
func (n *node) account(t *api.Task, sign int32) {
	reserved := t.GetSpec().GetResources().GetReservations()
	n.held += sign
	n.cpu += int64(sign) * reserved.GetNanoCpus()
	n.mem += int64(sign) * reserved.GetMemoryBytes()
	if sign > 0 {
		n.generic.Take(t.GetAssignedGenericResources())
	} else {
		n.generic.Give(t.GetAssignedGenericResources())
	}
	for _, p := range portsOf(t) {
		if n.ports == nil {
			n.ports = map[port]int32{}
		}
		if n.ports[p] += sign; n.ports[p] == 0 {
			delete(n.ports, p)
		}
	}
	if active(t) {
		n.active += sign
	}
}

func (n *node) hasResources(d *requirements) bool {
	return (d.cpu == 0 || n.freeCPU() >= d.cpu) && (d.mem == 0 || n.freeMem() >= d.mem) &&
		(len(d.generic) == 0 || n.generic.Fits(n.resources().GetGeneric(), d.generic))
}

func (n *node) hasPorts(d *requirements) bool {
	for _, p := range d.ports {
		if n.portInUse(p) {
			return false
		}
	}
	return true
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
func leaving(t *api.Task) bool { return model.Outgoing(t) || model.Disconnected(t) }

// deferred reports whether t is a stop-first replacement that competes with its predecessor for
// resources or host ports. Scheduling it before the predecessor exits could rule out the best node.
func deferred(t *api.Task) bool {
	if t.GetDesiredState() != api.TaskState_READY || t.GetNodeId() != "" || model.Replaces(t) == "" {
		return false
	}
	r := t.GetSpec().GetResources().GetReservations()
	return r.GetNanoCpus() > 0 || r.GetMemoryBytes() > 0 || len(r.GetGeneric()) > 0 || len(portsOf(t)) > 0
}

// sameUsage reports whether two versions of a task are accounted identically.
func sameUsage(prev, cur *api.Task) bool {
	return prev.GetNodeId() == cur.GetNodeId() && prev.GetServiceId() == cur.GetServiceId() && holds(prev) == holds(cur) && active(prev) == active(cur) &&
		prev.GetSpec() == cur.GetSpec() && prev.GetEndpoint() == cur.GetEndpoint() && leaving(prev) == leaving(cur) &&
		sameSlice(prev.GetAssignedGenericResources(), cur.GetAssignedGenericResources()) && sameSlice(prev.GetVolumes(), cur.GetVolumes())
}

// sameSlice reports whether two slices have the same backing array and length.
func sameSlice[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
