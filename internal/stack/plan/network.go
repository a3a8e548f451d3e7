package plan

import (
	"slices"

	"skep/api"
	"skep/internal/network/netfault"
	"skep/internal/stack/apply"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// networkWarnings warns of the networks on which the tasks of svc would depend on a broken link: a pair of nodes between
// which the network check fails.
func (s *simulation) networkWarnings(svc *api.Service) []string {
	return netfault.ServiceWarnings(s.Store.Read(), svc.GetId())
}

// mayConflictWithBridge reports whether a node may have a bridge network with the name of a network that the stack uses.
// That is possible if the network is new to the swarm, or if a node's latest report lists such a bridge.
func mayConflictWithBridge(r *apply.Request, s *store.Snapshot) bool {
	var bridges []string
	for _, i := range collection.Inventories().All(s) {
		bridges = append(bridges, i.GetReport().GetBridgeNetworks()...)
	}
	for _, spec := range r.Specs() {
		for _, a := range spec.GetTask().GetNetworks() {
			_, named := s.Networks.Named(a.Target)
			_, byID := s.Networks.Get(a.Target)
			if !named && !byID || slices.Contains(bridges, a.Target) {
				return true
			}
		}
	}
	return false
}

// addsLocalService reports whether a new service joins a local network, which exists on one node only. Compose may still
// run the same service on that network.
func addsLocalService(r *apply.Request, s *store.Snapshot) bool {
	return slices.ContainsFunc(r.Specs(), func(spec *api.ServiceSpec) bool {
		_, exists := s.Services.Named(spec.GetAnnotations().GetName())
		return !exists && len(state.LocalNetworksOf(spec.GetTask())) > 0
	})
}
