package plan

import (
	"skep/api"
	"skep/internal/health/netfault"
	"skep/internal/stack/apply"
	"skep/store"
)

// networkWarnings says which networks of svc span a broken link once its tasks are placed.
func (s *simulation) networkWarnings(svc *api.Service) []string {
	return netfault.ServiceWarnings(s.Store.Read(), svc.GetId())
}

// lacksNetwork reports whether a service uses a network that neither the swarm nor the stack has.
func lacksNetwork(r *apply.Request, s *store.Snapshot) bool {
	for _, spec := range r.Specs() {
		for _, a := range spec.GetTask().GetNetworks() {
			_, named := s.Networks.Named(a.Target)
			_, byID := s.Networks.Get(a.Target)
			if !named && !byID && !r.Declares(store.KindNetwork, a.Target) {
				return true
			}
		}
	}
	return false
}
