package site

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// ReachedLocally reports whether a proxy can reach svc only on a local network. Traefik's swarm provider knows only the
// addresses on overlays, so its route would be dead, and could outrank that of the docker provider.
func ReachedLocally(s *store.Snapshot, svc *api.Service) bool {
	task := NetworkProvider(s, svc).GetSpec().GetTask()
	if len(state.LocalNetworksOf(task)) == 0 {
		return false
	}
	if proxies := Proxies(s); len(proxies) > 0 && staysWithOwnProxy(s, svc, proxies) {
		return true
	}
	stack := svc.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
	return !slices.ContainsFunc(task.GetNetworks(), func(a *api.NetworkAttachmentConfig) bool {
		return mayHaveProxy(s, networkName(s, a), stack)
	})
}

// mayHaveProxy is false for an overlay that only the services of a stack use, none of which is a Traefik.
func mayHaveProxy(s *store.Snapshot, overlay, stack string) bool {
	n, _ := s.Networks.Named(overlay)
	if n.GetSpec().GetAttachable() || n.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] != stack {
		return true
	}
	for other := range s.Services.All() {
		mayBeProxy := RunsTraefik(other.GetSpec().GetTask()) || other.GetSpec().GetAnnotations().GetLabels()[model.StackLabel] != stack
		if mayBeProxy && slices.Contains(networksOf(s, other), overlay) {
			return true
		}
	}
	return false
}
