package mounts

import (
	"slices"

	"skep/api"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// LocalNetworkTies names the local networks of svc in a form that no volume's name has.
func LocalNetworkTies(svc *api.Service) (ties []string) {
	for _, name := range state.LocalNetworkNames(svc.GetSpec().GetTask()) {
		ties = append(ties, "network "+name)
	}
	return ties
}

// LeftOnLocalNetworks returns the sorted names of the services that would stay on a node, although they share a local
// network with some that leave it.
func LeftOnLocalNetworks(s *store.Snapshot, leaving []string, nodeID string) (left []string) {
	var ties []string
	for _, name := range leaving {
		svc, _ := s.Services.Named(name)
		ties = append(ties, LocalNetworkTies(svc)...)
	}
	for _, svc := range pinnedTo(s, nodeID) {
		shares := slices.ContainsFunc(LocalNetworkTies(svc), func(tie string) bool { return slices.Contains(ties, tie) })
		if shares && !slices.Contains(leaving, store.NameOf(svc)) {
			left = append(left, store.NameOf(svc))
		}
	}
	slices.Sort(left)
	return left
}

func pinnedTo(s *store.Snapshot, nodeID string) []*api.Service {
	return slices.DeleteFunc(slices.Collect(s.Services.All()), func(svc *api.Service) bool {
		return nodeID == "" || pin.Node(svc.GetSpec().GetTask()) != nodeID || state.IsOneOff(svc.Spec)
	})
}

// WithNetworksOf returns task as if it declared the external networks that the services of a node declare. Where they
// all go together, it does not need to find those networks. It does not modify task.
func WithNetworksOf(s *store.Snapshot, nodeID string, task *api.TaskSpec) *api.TaskSpec {
	h := state.HostSettingsOf(task)
	if len(h.Networks) == 0 {
		return task
	}
	for _, svc := range pinnedTo(s, nodeID) {
		for i, own := range h.Networks {
			if other, _ := state.LocalNetworkOf(svc.Spec.Task, own.Name); own.Definition == nil {
				h.Networks[i].Definition = other.Definition
			}
		}
	}
	task = model.Shallow(task)
	c := model.Shallow(task.GetContainer())
	state.SetHostSettings(c, h)
	task.Runtime = &api.TaskSpec_Container{Container: c}
	return task
}
