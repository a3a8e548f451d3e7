package fit

import (
	"skep/api"
	"skep/model"
	"slices"
)

// Available reports whether n takes new tasks.
func Available(n *api.Node) bool {
	return n.GetStatus().GetState() == api.NodeStatus_READY && n.GetSpec().GetAvailability() == api.NodeSpec_ACTIVE
}

// BelowLimit reports whether a node with that many replicas of a service may take another. A limit of 0
// means unlimited.
func BelowLimit(replicas, limit uint64) bool { return limit == 0 || replicas < limit }

// Room is the capacity of a node and what its tasks hold of it. The zero value has no capacity.
type Room struct {
	// Partner is the other half of a pair, or nil.
	Partner *Room

	totalCPU, totalMemory int64
	totalGeneric          []*api.GenericResource

	cpu, memory int64
	generic     model.GenericUse
	ports       map[Port]int64
	successions map[string]succession // by the ID of the old task
}

// Total returns the room of n while the given tasks hold it. A task on another node counts for the other
// half of its pair.
func Total(n *api.Node, tasks []*api.Task) *Room {
	r := &Room{Partner: &Room{}}
	r.SetCapacity(n)
	for _, t := range tasks {
		if t.GetNodeId() == n.GetId() {
			r.Occupy(t)
		} else {
			r.Partner.Occupy(t)
		}
	}
	return r
}

// Admits reports whether n has the resources, host ports and replica allowance for t beside the given tasks.
func Admits(n *api.Node, t *api.Task, holders []*api.Task) bool {
	var replicas uint64
	for _, o := range holders {
		if o.GetNodeId() == n.GetId() && o.GetServiceId() == t.GetServiceId() && model.Wanted(o.GetDesiredState()) {
			replicas++
		}
	}
	room, needs := Total(n, holders), NeedsOf(t.GetSpec(), t.GetEndpoint().GetPorts())
	return room.HasResources(&needs) && room.HasPorts(&needs) &&
		BelowLimit(replicas-room.Doubled(t.GetServiceId()), t.GetSpec().GetPlacement().GetMaxReplicas())
}

// SetCapacity takes the capacity from the description of n, which may be nil.
func (r *Room) SetCapacity(n *api.Node) {
	has := n.GetDescription().GetResources()
	r.totalCPU, r.totalMemory, r.totalGeneric = has.GetNanoCpus(), has.GetMemoryBytes(), has.GetGeneric()
}

// Occupy counts what t holds, even if that exceeds the capacity.
func (r *Room) Occupy(t *api.Task) {
	r.add(t, 1)
	r.generic.Take(t.GetAssignedGenericResources())
	r.trackSuccession(t, true)
}

// Release undoes Occupy.
func (r *Room) Release(t *api.Task) {
	r.add(t, -1)
	r.generic.Give(t.GetAssignedGenericResources())
	r.trackSuccession(t, false)
}

func (r *Room) add(t *api.Task, sign int64) {
	d := NeedsOf(t.GetSpec(), t.GetEndpoint().GetPorts())
	r.cpu += sign * d.CPU
	r.memory += sign * d.Memory
	for _, p := range d.Ports {
		if r.ports == nil {
			r.ports = map[Port]int64{}
		}
		if r.ports[p] += sign; r.ports[p] == 0 {
			delete(r.ports, p)
		}
	}
}

// FreeCPU returns the unreserved CPU of the machine. It is negative if the capacity has shrunk.
func (r *Room) FreeCPU() int64 {
	if r.Partner != nil {
		return r.totalCPU - r.cpu - r.Partner.cpu
	}
	return r.totalCPU - r.cpu
}

// FreeMemory is like FreeCPU for memory.
func (r *Room) FreeMemory() int64 {
	if r.Partner != nil {
		return r.totalMemory - r.memory - r.Partner.memory
	}
	return r.totalMemory - r.memory
}

// Utilization returns the reserved fraction of CPU or memory, whichever is greater.
func (r *Room) Utilization() float64 {
	part := func(free, all int64) float64 {
		if all <= 0 {
			return 0
		}
		return min(float64(all-free)/float64(all), 1)
	}
	return max(part(r.FreeCPU(), r.totalCPU), part(r.FreeMemory(), r.totalMemory))
}

// HasResources reports whether the reservations of d fit. A resource that d does not reserve may be short.
func (r *Room) HasResources(d *Needs) bool {
	hasCPU := d.CPU == 0 || r.FreeCPU() >= d.CPU
	hasMemory := d.Memory == 0 || r.FreeMemory() >= d.Memory
	return hasCPU && hasMemory && r.HasGeneric(d.Generic)
}

// HasGeneric reports whether the generic resources in want are free.
func (r *Room) HasGeneric(want []*api.GenericResource) bool {
	return len(want) == 0 || r.generic.Fits(r.totalGeneric, want)
}

// PickGeneric selects free generic resources for want, or nil if there are too few.
func (r *Room) PickGeneric(want []*api.GenericResource) []*api.GenericResource {
	picked, _ := r.generic.Claim(r.totalGeneric, want)
	return picked
}

// HasPorts reports whether the host ports of d are free.
func (r *Room) HasPorts(d *Needs) bool {
	return !slices.ContainsFunc(d.Ports, r.PortInUse)
}

// PortInUse reports whether a task on the machine holds p.
func (r *Room) PortInUse(p Port) bool {
	return r.ports[p] > 0 || (r.Partner != nil && r.Partner.ports[p] > 0)
}
