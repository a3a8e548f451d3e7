package hostsettings

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/fit"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// This file keeps static addresses for their services. An engine reserves none: it gives a container the lowest free address.

const (
	// maxAddressWait bounds how long a task lets others start first. They may be unable to start, or be waiting for it.
	maxAddressWait = 30 * time.Second
	// connectTime is how long an engine gets to connect a container. It reports nothing more until that is healthy.
	connectTime = 5 * time.Second
)

// yieldsAddress reports whether t has to wait, because it could get the static address of a task that is about to start.
func yieldsAddress(s *store.Snapshot, t *api.Task, now time.Time) bool {
	networks := state.LocalNetworksOf(t.GetSpec())
	if len(networks) == 0 {
		return false
	}
	node, _ := s.Nodes.Get(t.GetNodeId())
	since, contested := model.StateChangedAt(t), false
	for other := range s.TasksOn(t.GetNodeId()) {
		if other.GetServiceId() != t.GetServiceId() {
			contested = contested || awaitsAddress(node, other, now) && mayTakeAddress(networks, other)
			continue
		}
		// The wait begins when the task that t replaces has given up its address.
		switch ended := model.StateChangedAt(other); {
		case other.GetSlot() != t.GetSlot() || !hasEnded(other):
		case other.GetStatus().GetState() == api.TaskState_RUNNING:
			since = now
		case ended.After(since):
			since = ended
		}
	}
	return contested && now.Sub(since) < maxAddressWait
}

// awaitsAddress reports whether t is on its way to being connected to its networks.
func awaitsAddress(node *api.Node, t *api.Task, now time.Time) bool {
	if hasEnded(t) || state.KeptStarting(t) || len(pair.LacksNow(node, t.GetSpec())) > 0 {
		return false
	}
	reached := t.GetStatus().GetState()
	return reached < api.TaskState_STARTING || reached == api.TaskState_STARTING && now.Sub(model.StateChangedAt(t)) < connectTime
}

// mayTakeAddress reports whether the engine could give a static address of owner to a container on some networks.
func mayTakeAddress(networks []state.LocalNetwork, owner *api.Task) bool {
	return slices.ContainsFunc(networks, func(n state.LocalNetwork) bool {
		static, _ := state.LocalNetworkOf(owner.GetSpec(), n.Name)
		return n.IPv4Address == "" && isAssignable(static, static.IPv4Address) ||
			n.IPv6Address == "" && isAssignable(static, static.IPv6Address)
	})
}

// isAssignable reports whether text is an address, and no ip_range of n is known to exclude it.
func isAssignable(n state.LocalNetwork, text string) bool {
	address, err := netip.ParseAddr(text)
	if err != nil {
		return false
	}
	return n.Definition == nil || !slices.ContainsFunc(n.Definition.IPAM.Pools, func(p state.AddressPool) bool {
		return p.Subnet.Contains(address) && p.Range.IsValid() && !p.Range.Contains(address)
	})
}

// reclaimAddress replaces the task that has got the static address of t on a network. It only names a container that has to stay.
func (m *machine) reclaimAddress(ctx context.Context, t *api.Task, taken *skep.LocalNetwork) {
	name := MemberNames(taken)
	s := m.Store.Read()
	holder := taskWithContainer(s, m.id, name)
	if holder == nil || !mayReplace(s, holder, t) {
		m.noteObstacle(ctx, t, fmt.Sprintf("container %s has its static address on network %s; "+
			"stop that container, or give one of them another address", name, taken.GetName()))
		return
	}
	m.noteObstacle(ctx, t, "")
	awaitsRestart := t.GetDesiredState() == api.TaskState_READY && !fit.Staged(t)
	if awaitsRestart {
		return // the holder's replacement might not wait that long
	}
	m.write(ctx, func(tx *store.Tx) error {
		stored, _ := tx.Tasks.Get(holder.GetId())
		if hasEnded(stored) || !model.Wanted(stored.GetDesiredState()) {
			return nil
		}
		stopped := model.Shallow(stored)
		state.SetStopped(stopped, state.Stop{Code: state.StopAddressNeeded, Name: t.GetServiceAnnotations().GetName()})
		return tx.Update(stopped)
	})
}

// mayReplace reports whether holder can be replaced so that owner gets its static address.
func mayReplace(s *store.Snapshot, holder, owner *api.Task) bool {
	svc, _ := s.Services.Get(holder.GetServiceId())
	policy := state.RestartPolicy(svc.GetSpec())
	restartsAlways := policy == nil || policy.GetCondition() == api.RestartPolicy_ANY
	if holder.GetJobIteration() != nil || !restartsAlways {
		return false // it may get no replacement, or be a migration
	}
	// An owner that keeps crashing leaves its address to each replacement, and must not take a working service down with it.
	return state.Crashes(owner) == 0 || !followsReclaim(s, holder)
}

// followsReclaim reports whether the task before t in its slot was stopped because it had a static address.
func followsReclaim(s *store.Snapshot, t *api.Task) bool {
	var previous *api.Task
	for _, other := range slices.SortedFunc(s.TasksOn(t.GetNodeId()), model.ByCreation) {
		if other.GetId() == t.GetId() {
			break
		}
		if other.GetServiceId() == t.GetServiceId() && other.GetSlot() == t.GetSlot() {
			previous = other
		}
	}
	return state.StopOf(previous).Code == state.StopAddressNeeded
}

// taskWithContainer returns the task with host settings whose container has the given name, or nil.
func taskWithContainer(s *store.Snapshot, nodeID, container string) *api.Task {
	for t := range s.TasksOn(nodeID) {
		if state.HasHostSettings(t.GetSpec()) && containerName(t) == container {
			return t
		}
	}
	return nil
}
