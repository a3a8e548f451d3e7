package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/network"

	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
)

// This file moves a project's local networks into the host settings of their services.

// interfaceNameOption is the option of an endpoint that interface_name stands for.
const interfaceNameOption = "com.docker.network.endpoint.ifname"

// takeLocalNetworks leaves only the swarm's networks in the project. encoded is the project with its translated services.
func (t *translator) takeLocalNetworks(services map[string]serviceTranslator, encoded []byte) {
	local := map[string]*state.NetworkDefinition{} // by key
	localFacts := map[string]networkFacts{}
	for _, key := range sortedKeys(t.project.WithoutUnnecessaryResources().Networks) {
		n := t.project.Networks[key]
		if err := model.CheckNewNetworkName(n.Name); err != nil && !bool(n.External) {
			t.failf("networks."+key+".name", "%v", err)
		}
		isPredefined := n.Name == state.HostNetwork || n.Name == state.DefaultBridge
		hasOtherDriver := !bool(n.External) && !state.IsLocalDriver(cmp.Or(n.Driver, "bridge"))
		if isPredefined || hasOtherDriver {
			continue
		}
		if facts := t.factsOf(key, encoded); facts.isLocal() {
			local[key] = t.definitionOf(key)
			localFacts[key] = facts
			t.checkMembersKnown(key, facts)
			t.checkExistingNetwork(key, local[key], facts)
		}
	}
	for _, name := range sortedKeys(services) {
		services[name].leaveSiteToOwnProxy(localFacts)
		services[name].joinLocalNetworks(local)
	}
	for _, s := range services {
		if owner, isGuest := services[ownerOf(t.written, s.Name)]; isGuest && s.extras.host.NetworkOf != "" {
			s.showToProxies(owner.extras.host.Networks)
		} else {
			s.showToProxies(s.extras.host.Networks)
		}
	}
	for key := range local {
		if !isJoined(services, key) {
			delete(t.project.Networks, key)
		}
	}
}

// definitionOf returns what Compose would create, or nil for an external network.
func (t *translator) definitionOf(key string) *state.NetworkDefinition {
	n := t.project.Networks[key]
	if n.External {
		return nil
	}
	d := &state.NetworkDefinition{
		Driver: cmp.Or(n.Driver, "bridge"), DriverOptions: n.DriverOpts,
		IPAM:     state.NetworkIPAM{Driver: n.Ipam.Driver, Options: n.Ipam.Options},
		Internal: n.Internal, Attachable: n.Attachable, EnableIPv4: n.EnableIPv4, EnableIPv6: n.EnableIPv6,
		Labels: map[string]string{},
	}
	maps.Copy(d.Labels, n.Labels)
	d.Labels[state.ComposeProjectLabel] = t.name
	d.Labels[state.ComposeNetworkLabel] = key
	d.Labels[model.StackLabel] = t.name
	for _, written := range n.Ipam.Config {
		pool, err := parsePool(written)
		if err != nil {
			t.failf("networks."+key+".ipam.config", "%w", err)
		}
		d.IPAM.Pools = append(d.IPAM.Pools, pool)
	}
	return d
}

func parsePool(written *spec.IPAMPool) (pool state.AddressPool, _ error) {
	if err := pool.Subnet.UnmarshalText([]byte(written.Subnet)); err != nil {
		return pool, fmt.Errorf("%.80q is not a subnet; write it as 10.1.0.0/24", written.Subnet)
	}
	if err := pool.Range.UnmarshalText([]byte(written.IPRange)); err != nil {
		return pool, fmt.Errorf("%.80q is not an ip_range; write it as 10.1.0.128/25", written.IPRange)
	}
	if err := pool.Gateway.UnmarshalText([]byte(written.Gateway)); err != nil {
		return pool, fmt.Errorf("the gateway %.80q is not an IP address", written.Gateway)
	}
	pool.Auxiliary = map[string]netip.Addr{}
	for host, text := range written.AuxiliaryAddresses {
		address, err := netip.ParseAddr(text)
		if err != nil {
			return pool, fmt.Errorf("%.80q in aux_addresses is not an IP address", text)
		}
		pool.Auxiliary[host] = address
	}
	return pool, nil
}

// checkMembersKnown refuses to guess whether a bridge is shared, and on which node the project belongs.
func (t *translator) checkMembersKnown(key string, facts networkFacts) {
	if facts.deployedLocal {
		return
	}
	const silent = "node %s does not answer, so it is unknown whether a proxy there needs the project on a bridge; " +
		"check that Docker and swarmd run there, and deploy again"
	found, _ := facts.local()
	for _, n := range found {
		if n.MembersUnknown && facts.defaultBridge {
			t.failf("networks."+key, silent, n.NodeName)
			return
		}
		if n.MembersUnknown {
			t.failf("networks."+key, "node %s has a bridge network named %s, and its swarmd is too old for local networks or does not answer; "+
				"upgrade or start that swarmd, or run 'docker compose down' there if only this project uses the bridge", n.NodeName, n.Name)
			return
		}
	}
	if facts.servesHostTraefik() && t.silentHost() != "" {
		t.failf("networks."+key, silent+", or give the network 'driver: overlay'", t.silentHost())
	}
}

// checkExistingNetwork reports what a network cannot provide because it exists already, and cannot be updated.
func (t *translator) checkExistingNetwork(key string, definition *state.NetworkDefinition, facts networkFacts) {
	name := t.project.Networks[key].Name
	recreate := fmt.Sprintf("stop its containers, run 'docker network rm %s' on its node, and deploy again", name)
	deployed, _ := t.deployedLocalNetwork(name)
	if definition != nil && deployed.Definition != nil && definition.String() != deployed.Definition.String() {
		t.warnf(t.at("networks."+key), "a network cannot be updated, so the change applies once it is created again; %s", recreate)
	}
	for _, a := range t.staticAddresses(key) {
		found, _ := facts.local()
		var subnets []string
		for _, n := range found {
			subnets = append(subnets, n.Subnets...)
		}
		if len(subnets) == 0 || slices.ContainsFunc(subnets, a.isIn) {
			continue
		}
		remedy := "choose an address there"
		if definition != nil {
			remedy += ", or " + recreate
		}
		t.failf(a.key(), "network %s exists with the subnet %s; %s", name, strings.Join(subnets, " and "), remedy)
	}
}

// joinLocalNetworks takes those networks of s that are among the keys of local.
func (s serviceTranslator) joinLocalNetworks(local map[string]*state.NetworkDefinition) {
	keys := slices.DeleteFunc(s.NetworksByPriority(), func(key string) bool { return key == s.extras.siteNetwork })
	if s.extras.siteNetwork != "" {
		keys = append(keys, s.extras.siteNetwork)
	}
	for i, key := range keys {
		definition, isLocal := local[key]
		if !isLocal {
			continue
		}
		if key == defaultBridgeKey {
			s.joinDefaultBridge()
			continue
		}
		n := s.localNetwork(key, definition)
		isPrimary := i == 0
		if isPrimary {
			n.MACAddress = cmp.Or(n.MACAddress, s.MacAddress)
			s.MacAddress = ""
		}
		s.extras.host.Networks = append(s.extras.host.Networks, n)
		delete(s.Networks, key)
	}
	if len(s.extras.host.Networks) == 0 {
		return
	}
	for _, entry := range s.extras.expose {
		if _, err := network.ParsePortRange(entry); err != nil {
			s.failf(s.key+".expose", "%.80q is not a port; write it like 80, 53/udp or 8000-8010", entry)
		}
	}
	s.extras.host.Expose = s.extras.expose
	s.checkProviderOnLocalNetwork()
	if managesNetwork(s.CapAdd) && len(s.Networks) > 0 {
		s.note("networks", "the service is also on an overlay network, so its way out may not be eth0")
	}
}

func (s serviceTranslator) localNetwork(key string, definition *state.NetworkDefinition) state.LocalNetwork {
	a := s.Networks[key]
	n := state.LocalNetwork{
		Name: s.project.Networks[key].Name, Definition: definition,
		IPv4Address: a.Ipv4Address, IPv6Address: a.Ipv6Address, MACAddress: a.MacAddress,
		DriverOptions: a.DriverOpts, GatewayPriority: a.GatewayPriority,
	}
	if a.InterfaceName != "" {
		n.DriverOptions = map[string]string{interfaceNameOption: a.InterfaceName}
		maps.Copy(n.DriverOptions, a.DriverOpts)
	}
	if len(a.LinkLocalIPs) > 0 {
		s.decideFate(placeOfService(s.Name).below("networks").entry(key).below("link_local_ips"), a.LinkLocalIPs)
	}
	n.Aliases = []string{s.serviceName(s.Name)}
	if key != s.extras.siteNetwork { // the files do not ask for short names there, which could be another project's
		n.Aliases = slices.Concat(a.Aliases, n.Aliases)
		if !s.extras.withoutNameAlias[key] {
			n.Aliases = slices.Insert(n.Aliases, 0, s.Name)
		}
		n.ReplicaPrefix = s.name + "-" + s.Name + "-"
	}
	return n
}

// showToProxies gives a service that is reached on local networks the container labels that Traefik's docker provider
// reads. Compose ignores a container that has only these two of its labels.
func (s serviceTranslator) showToProxies(reachedOn []state.LocalNetwork) {
	if len(reachedOn) == 0 {
		s.adviseOnSwarmProvider()
		return
	}
	s.Labels[state.ComposeProjectLabel] = s.name
	s.Labels[state.ComposeServiceLabel] = s.Name
	onProxyNetwork := slices.ContainsFunc(reachedOn, func(n state.LocalNetwork) bool { return n.Name == site.ProxyNetwork })
	if !s.extras.declaresSite || !onProxyNetwork {
		return
	}
	maps.DeleteFunc(s.Labels, func(label, _ string) bool { return isTraefikLabel(label) })
	s.Labels[traefikNetworkLabel] = site.ProxyNetwork
	for label, value := range s.Deploy.Labels {
		if isTraefikLabel(label) {
			s.Labels[label] = value
		}
	}
}

func isTraefikLabel(label string) bool { return strings.HasPrefix(label, "traefik.") }

// managesNetwork reports whether a container with these added capabilities can set up its own routes and rules.
func managesNetwork(added []string) bool {
	return slices.ContainsFunc(added, func(capability string) bool {
		name := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
		return name == "NET_ADMIN" || name == "ALL"
	})
}
