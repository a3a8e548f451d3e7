package compose

import (
	"slices"

	"skep/api"
	"skep/internal/sites/site"
	"skep/internal/state"
)

// This file decides whether a service with x-skep stays off the proxy's network, because the user's own proxy reaches
// it on a shared bridge. The leader then checks the site at its task.

// leaveSiteToOwnProxy takes back the attachment that x-skep has added. local has the facts of the local networks, by key.
func (s serviceTranslator) leaveSiteToOwnProxy(local map[string]networkFacts) {
	if s.extras.siteNetwork == "" || !s.hasOwnProxy(local) {
		return
	}
	delete(s.Networks, s.extras.siteNetwork)
	s.extras.siteNetwork = ""
}

func (s serviceTranslator) hasOwnProxy(local map[string]networkFacts) bool {
	var joined []networkFacts
	for _, key := range sortedKeys(s.Networks) {
		if facts, isLocal := local[key]; isLocal && key != s.extras.siteNetwork {
			joined = append(joined, facts)
		}
	}
	if len(joined) == 0 {
		return false
	}
	// A deployed site keeps its proxy, so that 'proxy init' neither restarts it nor changes its route.
	if deployed := s.swarm.Services[s.serviceName(s.Name)]; deployed != nil && s.hasDeployedSite() {
		return !s.isOnProxyNetwork(deployed.GetTask())
	}
	isShared := func(f networkFacts) bool { return f.external || f.sharedWithOthers() }
	return !s.proxyNetworkExists() && slices.ContainsFunc(joined, isShared)
}

// hasDeployedSite reports whether the service, or one that uses its network, is deployed with x-skep.
func (s serviceTranslator) hasDeployedSite() bool {
	for _, deployed := range s.swarm.Services {
		if site.Declared(deployed) && state.NetworkGroup(deployed) == s.serviceName(s.Name) {
			return true
		}
	}
	return false
}

func (s serviceTranslator) isOnProxyNetwork(deployed *api.TaskSpec) bool {
	if _, joinsBridge := state.LocalNetworkOf(deployed, site.ProxyNetwork); joinsBridge {
		return true
	}
	id := s.networks.IDOf(site.ProxyNetwork)
	return slices.ContainsFunc(deployed.GetNetworks(), func(a *api.NetworkAttachmentConfig) bool { return a.GetTarget() == id })
}

// proxyNetworkExists is also true if the project is going to create it.
func (s serviceTranslator) proxyNetworkExists() bool {
	if !bool(s.project.Networks[s.extras.siteNetwork].External) || s.networks.InSwarm(site.ProxyNetwork) {
		return true
	}
	onNodes, _ := s.networks.Local(site.ProxyNetwork)
	return len(onNodes) > 0
}
