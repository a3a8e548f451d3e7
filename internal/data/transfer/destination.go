package transfer

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// NextTask stands for the task that a slot would get now.
func NextTask(svc *api.Service, slot uint64) *api.Task {
	return &api.Task{
		ServiceId: svc.GetId(), Slot: slot, Spec: svc.GetSpec().GetTask(), DesiredState: api.TaskState_RUNNING,
		Endpoint: &api.Endpoint{Ports: svc.GetSpec().GetEndpoint().GetPorts()},
	}
}

// Replicas returns the [NextTask] of each replica that has one of some claims and is meant to run, now or when its
// stopped stack starts.
func Replicas(s *store.Snapshot, claimed []*skep.VolumeClaim) []*api.Task {
	var tasks []*api.Task
	for _, c := range claimed {
		svc, exists := s.Services.Named(c.Service)
		if !exists || c.Slot == 0 {
			continue
		}
		next := NextTask(svc, c.Slot)
		if meantToRun(s, svc, c.Slot) && !hasSlotOf(tasks, next) {
			tasks = append(tasks, next)
		}
	}
	return tasks
}

func meantToRun(s *store.Snapshot, svc *api.Service, slot uint64) bool {
	tasks := slices.Collect(s.TasksInSlot(svc.Id, slot))
	if !state.StackStopped(svc.Spec) {
		return slices.ContainsFunc(tasks, wanted)
	}
	kept := func(t *api.Task) bool { return t.GetDesiredState() != api.TaskState_REMOVE }
	return slot <= svc.Spec.GetReplicated().GetReplicas() || slices.ContainsFunc(tasks, kept)
}

// startingWith returns the stopped [Replicas] with data on a node that are in the stack of any of some others. Another
// stack does not count, because it may have been stopped to make room.
func startingWith(s *store.Snapshot, nodeID string, others []*api.Task) []*api.Task {
	stacks := map[string]bool{}
	for _, t := range others {
		svc, _ := s.Services.Get(t.ServiceId)
		stacks[claims.StackOf(svc)] = true
	}
	return Replicas(s, slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool {
		svc, _ := s.Services.Named(c.Service)
		startsToo := state.StackStopped(svc.GetSpec()) && stacks[claims.StackOf(svc)]
		return !startsToo || c.NodeId != nodeID || !claims.StateOf(c).Places()
	}))
}

// ClaimsOn returns those of all claims that place tasks on a node, for some volumes and folders. at may be nil.
func ClaimsOn(all []*skep.VolumeClaim, at *skep.MoveEndpoint, names []string) []*skep.VolumeClaim {
	return slices.DeleteFunc(slices.Clone(all), func(c *skep.VolumeClaim) bool {
		named := slices.ContainsFunc(names, func(name string) bool { return claims.Within(c.Volume, name) })
		return !named || c.NodeId != at.GetNodeId() || !claims.StateOf(c).Places()
	})
}

// Arriving returns the [Replicas] that some moves and restores bring to a node. They may be stored or only planned.
func Arriving(s *store.Snapshot, nodeID string, moves []*skep.VolumeMove, restores []*skep.VolumeRestore) []*api.Task {
	all := claims.List(s)
	var claimed []*skep.VolumeClaim
	for _, o := range runningOf(moves, restores) {
		if o.to.GetNodeId() == nodeID {
			claimed = append(claimed, ClaimsOn(all, o.claimedOn, o.names)...)
		}
	}
	return Replicas(s, claimed)
}

// WithoutRoom returns the service of the first of some replicas that does not fit on a machine, or nil. They compete
// with the machine's tasks, and with those that are [Arriving] by other operations.
func WithoutRoom(s *store.Snapshot, machine pair.Machine, arriving, replicas []*api.Task) *api.Service {
	var holders []*api.Task
	for _, n := range machine.Nodes() {
		for t := range s.TasksOn(n.GetId()) {
			if wanted(t) && model.HoldsResources(t.GetStatus().GetState()) {
				holders = append(holders, t)
			}
		}
	}
	for _, t := range slices.Concat(arriving, startingWith(s, machine.Engine.GetId(), replicas)) {
		if !hasSlotOf(holders, t) && !hasSlotOf(replicas, t) {
			holders = append(holders, placedOn(machine.Engine, t))
		}
	}
	for _, t := range replicas {
		if !fits(machine.Engine, holders, t) {
			svc, _ := s.Services.Get(t.ServiceId)
			return svc
		}
		holders = append(holders, placedOn(machine.Engine, t))
	}
	return nil
}

// NoRoom describes a result of [WithoutRoom].
func NoRoom(hostname string, svc *api.Service) string {
	return fmt.Sprintf("node %s has no room for the reservations, host ports or replicas of service %s", hostname, store.NameOf(svc))
}

func fits(n *api.Node, holders []*api.Task, t *api.Task) bool {
	var siblings uint64
	for _, o := range holders {
		if o.ServiceId == t.ServiceId {
			siblings++
		}
	}
	room, needs := fit.Total(n, holders), fit.NeedsOf(t.Spec, t.Endpoint.Ports)
	return room.HasResources(&needs) && room.HasPorts(&needs) && fit.BelowLimit(siblings, t.Spec.GetPlacement().GetMaxReplicas())
}

func placedOn(n *api.Node, t *api.Task) *api.Task {
	t = model.Shallow(t)
	t.NodeId = n.GetId()
	return t
}

func hasSlotOf(tasks []*api.Task, t *api.Task) bool {
	return slices.ContainsFunc(tasks, func(o *api.Task) bool { return o.ServiceId == t.ServiceId && o.Slot == t.Slot })
}

func wanted(t *api.Task) bool { return model.Wanted(t.GetDesiredState()) }
