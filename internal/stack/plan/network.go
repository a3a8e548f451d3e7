package plan

import (
	"slices"

	"skep/api"
	"skep/internal/observe/netfault"
	"skep/internal/stack/apply"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// networkWarnings says which networks of svc span a broken link once its tasks are placed.
func (s *simulation) networkWarnings(svc *api.Service) []string {
	return netfault.ServiceWarnings(s.Store.Read(), svc.GetId())
}

// mayMeetBridge reports whether a service uses a network that is new to the swarm, or whose name a bridge had in the
// latest report of a node.
func mayMeetBridge(r *apply.Request, s *store.Snapshot) bool {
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

// addsLocalService reports whether a new service joins a local network, on which Compose may still run it.
func addsLocalService(r *apply.Request, s *store.Snapshot) bool {
	return slices.ContainsFunc(r.Specs(), func(spec *api.ServiceSpec) bool {
		_, exists := s.Services.Named(spec.GetAnnotations().GetName())
		return !exists && len(state.LocalNetworksOf(spec.GetTask())) > 0
	})
}
