package site

import (
	"slices"

	"skep/api"
	"skep/internal/state"
	"skep/store"
)

// A site from x-skep normally joins [ProxyNetwork]. One that was deployed on a shared bridge while there was no such
// network stays off it, because the user's own proxy routes it there, such as a Caddy or an nginx.

// staysWithOwnProxy reports whether svc is such a site. A Traefik of the swarm serves it only if they share an overlay.
func staysWithOwnProxy(s *store.Snapshot, svc *api.Service, proxies []Proxy) bool {
	if !Declared(svc.GetSpec()) {
		return false
	}
	networks := networksOf(s, svc)
	local := localNetworksOf(s, svc)
	if len(local) == 0 || slices.Contains(networks, ProxyNetwork) {
		return false
	}
	overlays := slices.DeleteFunc(networks, func(name string) bool { return slices.Contains(local, name) })
	return !slices.ContainsFunc(proxies, func(p Proxy) bool { return len(common(overlays, networksOf(s, p.Service))) > 0 })
}

// NeedsOwnProxy reports whether svc has a site from x-skep on a local network, and the swarm has no proxy for it.
func NeedsOwnProxy(s *store.Snapshot, svc *api.Service) bool {
	if !Declared(svc.GetSpec()) || len(localNetworksOf(s, svc)) == 0 {
		return false
	}
	return len(Service{Service: svc}.Proxies(s, Proxies(s))) == 0
}

func localNetworksOf(s *store.Snapshot, svc *api.Service) []string {
	return state.LocalNetworkNames(NetworkProvider(s, svc).GetSpec().GetTask())
}
