package compose

import (
	"net/netip"
	"slices"

	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/model/swarmname"
)

// This file decides which network a project gets for each of those in its files.

// Networks answers the translation's questions about the networks of its destination.
type Networks interface {
	// InSwarm reports whether the swarm has a network.
	InSwarm(name string) bool
	// IDOf returns the ID of a network of the swarm, or "".
	IDOf(name string) string
	// Local returns the networks with a name on the paired nodes. If the caller cannot use local networks, it returns
	// the reason, which completes "a local network needs …".
	Local(name string) (found []*skep.LocalNetwork, lacking string)
	// OverlayPool returns the first address pool of the swarm's networks.
	OverlayPool() netip.Prefix
}

// noNetworks is a swarm that has no networks, and an admin.
type noNetworks struct{}

func (noNetworks) InSwarm(string) bool                         { return false }
func (noNetworks) IDOf(string) string                          { return "" }
func (noNetworks) Local(string) ([]*skep.LocalNetwork, string) { return nil, "" }
func (noNetworks) OverlayPool() netip.Prefix                   { return netip.MustParsePrefix(model.DefaultAddressPool) }

// networkFacts describes one network of the files.
type networkFacts struct {
	project  string
	external bool
	// inSwarm is set if the swarm has a network of that name, and deployedLocal if a deployed service of the project
	// joins a local one.
	inSwarm, deployedLocal bool
	// memberDeployed is set if the swarm has a service that joins it. A first deploy can end halfway, and leave others.
	memberDeployed bool
	// defaultBridge is set for the network that stands for network_mode: bridge.
	defaultBridge bool
	// needsLocal is set if the files ask for something that an overlay cannot provide.
	needsLocal bool
	// dropsSettings is set by --ignore-unsupported.
	dropsSettings bool
	// local asks the nodes, which most deploys do not need.
	local func() (found []*skep.LocalNetwork, lacking string)
	// hostTraefikUses also asks the nodes.
	hostTraefikUses func() bool
}

// networkRule is a row of the table.
type networkRule struct {
	name    string
	matches func(networkFacts) bool
	local   bool
}

// networkRules returns the table. The first row that matches decides, and a network that matches none is an overlay.
func networkRules() []networkRule {
	return []networkRule{
		{name: "deployed on a local network", matches: networkFacts.staysLocal, local: true},
		{name: "in the swarm", matches: func(f networkFacts) bool { return f.inSwarm }},
		{name: "external, and on a node", matches: func(f networkFacts) bool { return f.external && f.existsOnNode() }, local: true},
		{name: "shared with other projects", matches: networkFacts.sharedWithOthers, local: true},
		{name: "the default bridge, which others use", matches: networkFacts.sharesDefaultBridge, local: true},
		{name: "used by a Traefik on the host's network", matches: networkFacts.servesHostTraefik, local: true},
		{name: "impossible as an overlay", matches: networkFacts.mustBeLocal, local: true},
	}
}

func (f networkFacts) isLocal() bool {
	for _, rule := range networkRules() {
		if rule.matches(f) {
			return rule.local
		}
	}
	return false
}

// staysLocal keeps a deployed choice until the user has replaced the local network with an overlay.
func (f networkFacts) staysLocal() bool {
	if !f.deployedLocal || !f.inSwarm {
		return f.deployedLocal
	}
	found, lacking := f.local()
	isOnNode := func(n *skep.LocalNetwork) bool { return len(n.Subnets) > 0 || n.MembersUnknown }
	return lacking != "" || slices.ContainsFunc(found, isOnNode)
}

func (f networkFacts) existsOnNode() bool {
	found, _ := f.local()
	return len(found) > 0
}

func (f networkFacts) sharedWithOthers() bool { return !f.defaultBridge && f.hasForeignMembers() }

func (f networkFacts) sharesDefaultBridge() bool {
	return f.defaultBridge && !f.memberDeployed && f.hasForeignMembers()
}

func (f networkFacts) servesHostTraefik() bool {
	return !f.external && !f.memberDeployed && f.hostTraefikUses()
}

// hasForeignMembers also counts a network whose users are unknown. The deploy is then refused.
func (f networkFacts) hasForeignMembers() bool {
	found, _ := f.local()
	isForeign := func(m *skep.LocalNetworkMember) bool { return m.Project != f.project }
	return slices.ContainsFunc(found, func(n *skep.LocalNetwork) bool {
		return n.MembersUnknown || slices.ContainsFunc(n.Members, isForeign)
	})
}

func (f networkFacts) mustBeLocal() bool {
	if !f.needsLocal || f.dropsSettings {
		return false
	}
	_, lacking := f.local()
	return lacking == ""
}

// factsOf describes the network with the given key. encoded is the translated project.
func (t *translator) factsOf(key string, encoded []byte) networkFacts {
	n := t.project.Networks[key]
	f := networkFacts{
		project: t.name, external: bool(n.External), dropsSettings: t.dropsHostSettings(),
		inSwarm: t.swarmHasNetwork(key), memberDeployed: t.hasDeployedMember(key), defaultBridge: key == defaultBridgeKey,
		hostTraefikUses: func() bool { return t.hostTraefikUses(key) },
	}
	f.local = func() ([]*skep.LocalNetwork, string) {
		found, lacking := t.networks.Local(t.localName(key))
		if f.defaultBridge { // every node has one
			found = t.onProjectMachine(found)
		}
		return found, lacking
	}
	_, f.deployedLocal = t.deployedLocalNetwork(t.localName(key))
	f.needsLocal = isLANDriver(n.Driver) || t.carriesPorts(key)
	for _, a := range t.staticAddresses(key) {
		f.needsLocal = f.needsLocal || managesNetwork(t.project.Services[a.service].CapAdd) || t.isNeeded(a, encoded)
	}
	return f
}

func (t *translator) hasDeployedMember(key string) bool {
	for name, s := range t.project.Services {
		if _, joins := s.Networks[key]; joins && t.swarm.Services[t.serviceName(name)] != nil {
			return true
		}
	}
	return false
}

func isLANDriver(driver string) bool { return driver == "macvlan" || driver == "ipvlan" }

// takesDefaultRoute reports whether a network is a local macvlan or ipvlan with a way out.
func (t *translator) takesDefaultRoute(key string) bool {
	if t.swarmHasNetwork(key) {
		return false
	}
	n := t.project.Networks[key]
	if !n.External {
		return isLANDriver(n.Driver) && !n.Internal
	}
	found, _ := t.networks.Local(n.Name)
	return slices.ContainsFunc(found, func(local *skep.LocalNetwork) bool { return isLANDriver(local.Driver) })
}

// carriesPorts reports whether a service needs a network as a bridge for its published ports. Its macvlan or ipvlan would
// take the default route from an overlay, and the engine would open none of them.
func (t *translator) carriesPorts(key string) bool {
	if n := t.project.Networks[key]; bool(n.External) || n.Internal {
		return false
	}
	for name, s := range t.project.Services {
		_, joins := s.Networks[key]
		publishes := len(s.Ports)+len(t.extrasOf(name).host.Ports) > 0
		if joins && publishes && slices.ContainsFunc(sortedKeys(s.Networks), t.takesDefaultRoute) {
			return true
		}
	}
	return false
}

func (t *translator) swarmHasNetwork(key string) bool {
	n := t.project.Networks[key]
	if n.External {
		return t.networks.InSwarm(n.Name)
	}
	return t.networks.InSwarm(swarmname.Of(n.Name))
}

// deployedLocalNetwork returns how some deployed service of the project joins a local network, if any does.
func (t *translator) deployedLocalNetwork(name string) (state.LocalNetwork, bool) {
	for _, service := range sortedKeys(t.swarm.Services) {
		if n, joins := state.LocalNetworkOf(t.swarm.Services[service].GetTask(), name); joins {
			return n, true
		}
	}
	return state.LocalNetwork{}, false
}
