package compose

import (
	"cmp"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/internal/sites/site"
	"skep/internal/state"
)

// This file finds the networks of a project on which something outside the swarm reaches its services.

// defaultBridgeKey is the key of the network that the translation adds for the services with network_mode: bridge.
const defaultBridgeKey = "skep-default-bridge"

// traefikNetworkLabel names the network on which Traefik's docker provider reaches a container.
const traefikNetworkLabel = "traefik.docker.network"

// localName returns the name that the network with the given key has as a local network.
func (t *translator) localName(key string) string {
	if key == defaultBridgeKey {
		return state.DefaultBridge
	}
	return t.project.Networks[key].Name
}

// onProjectMachine returns the namesakes of a local network that matter for the project: that of this machine, where
// Compose has run it, or else all.
func (t *translator) onProjectMachine(found []*skep.LocalNetwork) []*skep.LocalNetwork {
	for _, n := range found {
		if n.NodeId != "" && n.NodeId == t.swarm.Node {
			return []*skep.LocalNetwork{n}
		}
	}
	return found
}

// hostTraefikUses reports whether a Traefik on the network of its machine may reach a service on the network with the
// given key. It has no route to an overlay.
func (t *translator) hostTraefikUses(key string) bool {
	for _, name := range sortedKeys(t.project.Services) {
		joined := t.networksOfSite(name)
		if !slices.Contains(joined, key) {
			continue
		}
		for _, traefik := range t.hostTraefiks() {
			chosen := cmp.Or(t.project.Services[name].Labels[traefikNetworkLabel], traefik.Network)
			used := t.networksThatTraefikUses(joined, chosen)
			if slices.Contains(used, key) && !slices.ContainsFunc(used, t.isForSwarmProxy) {
				return true
			}
		}
	}
	return false
}

// networksOfSite returns the keys of the networks on which a service is reached, if it has labels for Traefik's docker provider.
func (t *translator) networksOfSite(name string) []string {
	if !stopdelay.RoutedByTraefik(t.project.Services[name].Labels) || t.extrasOf(name).declaresSite {
		return nil
	}
	holder := cmp.Or(ownerOf(t.written, name), name)
	if mode := t.written[holder].NetworkMode; mode == "none" || strings.Contains(mode, ":") {
		return nil
	}
	return sortedKeys(t.project.Services[holder].Networks)
}

// hostTraefiks takes the project's own from its files. It assumes one on a node that does not answer, and the deploy is
// then refused.
func (t *translator) hostTraefiks() (traefiks []*skep.HostTraefik) {
	found, lacking := t.networks.Local(state.HostNetwork)
	if lacking != "" {
		return nil
	}
	for _, n := range found {
		traefiks = append(traefiks, n.Traefiks...)
	}
	traefiks = slices.DeleteFunc(traefiks, func(traefik *skep.HostTraefik) bool { return traefik.Project == t.name })
	if t.silentHost() != "" {
		traefiks = append(traefiks, &skep.HostTraefik{})
	}
	return append(traefiks, t.ownHostTraefiks()...)
}

// silentHost names a node that may be the project's, and has not said whether it has a Traefik. It returns "" if there is none.
func (t *translator) silentHost() string {
	found, _ := t.networks.Local(state.HostNetwork)
	for _, n := range t.onProjectMachine(found) {
		if n.MembersUnknown {
			return n.NodeName
		}
	}
	return ""
}

func (t *translator) ownHostTraefiks() (traefiks []*skep.HostTraefik) {
	for _, s := range t.written {
		if s.NetworkMode != state.HostNetwork || !site.IsTraefikImage(s.Image) {
			continue
		}
		var env []string
		for name, value := range s.Environment {
			env = append(env, name+"="+valueOr(value, ""))
		}
		if network, mayBeEnabled := site.DockerProvider(s.Command, env); mayBeEnabled {
			traefiks = append(traefiks, &skep.HostTraefik{Network: network})
		}
	}
	return traefiks
}

// networksThatTraefikUses returns the key of the chosen network. If a container lacks that, Traefik takes any that it has joined.
func (t *translator) networksThatTraefikUses(joined []string, chosen string) []string {
	for _, key := range joined {
		if t.localName(key) == chosen {
			return []string{key}
		}
	}
	return joined
}

// isForSwarmProxy reports whether a site on a network is meant for a proxy that runs in the swarm.
func (t *translator) isForSwarmProxy(key string) bool {
	if t.project.Networks[key].Driver == "overlay" || t.swarmHasNetwork(key) {
		return true
	}
	for _, s := range t.project.Services {
		if _, joins := s.Networks[key]; joins && site.IsTraefikImage(s.Image) {
			return true
		}
	}
	return false
}

// joinDefaultBridge puts a service with network_mode: bridge on the engine's own bridge, which has no names. If the
// service is part of a link, it also keeps the overlay for that name.
func (s serviceTranslator) joinDefaultBridge() {
	s.extras.host.Networks = append(s.extras.host.Networks, state.LocalNetwork{Name: state.DefaultBridge, MACAddress: s.MacAddress})
	s.MacAddress = ""
	if !isLinked(s.written, s.Name) {
		delete(s.Networks, defaultBridgeKey)
		return
	}
	if stopdelay.RoutedByTraefik(s.Labels) {
		s.Labels[traefikNetworkLabel] = state.DefaultBridge
	}
}

// isLinked reports whether a service has links, or is the target of one.
func isLinked(all spec.Services, name string) bool {
	for _, s := range all {
		for _, link := range s.Links {
			if target, _, _ := strings.Cut(link, ":"); s.Name == name || target == name {
				return true
			}
		}
	}
	return false
}

// isJoined reports whether any of services is on the network with the given key.
func isJoined(services map[string]serviceTranslator, key string) bool {
	for _, s := range services {
		if _, joins := s.Networks[key]; joins {
			return true
		}
	}
	return false
}
