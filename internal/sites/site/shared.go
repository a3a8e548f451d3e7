package site

import (
	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// A service with network_mode: service:NAME is reached at the addresses of that other service, its owner.

// NetworkProvider returns the service on whose networks svc is reached: its owner, or else svc itself.
func NetworkProvider(s *store.Snapshot, svc *api.Service) *api.Service {
	name := state.HostSettingsOf(svc.GetSpec().GetTask()).NetworkOf
	if owner, exists := s.Services.Named(name); exists && name != "" {
		return owner
	}
	return svc
}

// AsReached returns t with the addresses at which it is reached. It does not modify t.
func AsReached(s *store.Snapshot, t *api.Task) *api.Task {
	if state.NetworkOwner(t) == "" {
		return t
	}
	owner, _ := s.Tasks.Get(state.NetworkOwner(t))
	t = model.Shallow(t)
	t.Networks = owner.GetNetworks()
	return t
}
