package compose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	spec "github.com/compose-spec/compose-go/v2/types"
)

// bridgeOption starts the driver options that only bridge networks have.
const bridgeOption = "com.docker.network.bridge."

// translateNetworks turns the bridge networks that services use into overlays.
func (t *translator) translateNetworks() {
	used := t.project.WithoutUnnecessaryResources().Networks
	for name, n := range t.project.Networks {
		if n.Driver != "" && n.Driver != "bridge" {
			continue
		}
		n.Driver = ""
		n.Ipam.Config = slices.DeleteFunc(n.Ipam.Config, func(pool *spec.IPAMPool) bool {
			return strings.Contains(pool.Subnet, ":") // enable_ipv6 gets a warning
		})
		maps.DeleteFunc(n.DriverOpts, func(option, value string) bool {
			short, ofBridge := strings.CutPrefix(option, bridgeOption)
			if _, ok := used[name]; ok && ofBridge {
				t.reportBridgeOption("networks."+name+".driver_opts."+option, short, value)
			}
			return ofBridge
		})
		t.project.Networks[name] = n
	}
}

func (t *translator) reportBridgeOption(key, option, value string) {
	enabled, _ := parseBool(value)
	isolates := option == "host_binding_ipv4" && reachOf(value) != everyAddress
	if option == "enable_icc" || option == "enable_ip_masquerade" {
		isolates = !enabled && value != "1"
	}
	if isolates {
		t.failf(key, "an overlay network cannot provide this isolation; remove the option, or use internal: true")
	} else {
		t.warnf(t.at(key), "ignored: the network becomes an overlay")
	}
}

func (s serviceTranslator) translateAttachments() {
	s.translateNetworkMode()
	s.extras.withoutNameAlias = map[string]bool{}
	for name, a := range s.Networks {
		a = cmp.Or(a, &spec.ServiceNetworkConfig{})
		s.extras.withoutNameAlias[name] = !a.ServiceNameAliasEnabled()
		a.UseServiceNameAlias = nil
		s.Networks[name] = a
		s.addAlias(name, s.ContainerName)
		if !strings.Contains(s.Hostname, "{{") {
			s.addAlias(name, s.Hostname)
		}
	}
	if s.ContainerName != "" {
		s.informf(s.key+".container_name", "becomes a network alias only, so 'docker exec' and 'docker logs' cannot use it; "+
			"use 'swarmctl exec' and 'swarmctl logs'")
	}
	s.extras.containerName = cmp.Or(s.ContainerName, s.name+"-"+s.Name+"-1")
	s.extras.expose = s.Expose
	s.ContainerName, s.Expose = "", nil // every port is open to the service's networks
}

// translateNetworkMode replaces network_mode with a network that isolates the service at least as much.
func (s serviceTranslator) translateNetworkMode() {
	key, mode := s.key+".network_mode", s.NetworkMode
	network := spec.NetworkConfig{Name: mode, External: true}
	isolated := spec.NetworkConfig{Name: s.name + "_" + s.Name + "-isolated", Internal: true}
	switch {
	case mode == "":
		return
	case mode == "bridge", mode == "default":
		network = spec.NetworkConfig{Name: s.name + "_default-bridge"}
	case mode == "none":
		network = isolated
		s.warnf(s.at(key), "becomes an internal network with only this service, because every task has a network")
	case strings.Contains(mode, ":"):
		network = isolated
		s.dropImpliedRestart(strings.TrimPrefix(mode, spec.ServicePrefix))
		if s.extras.host.NetworkOf == "" {
			s.dropSharedNetwork(mode)
		}
	}
	name := "skep-" + strings.TrimPrefix(network.Name, s.name+"_")
	if s.project.Networks == nil {
		s.project.Networks = spec.Networks{}
	}
	s.project.Networks[name] = network
	s.NetworkMode, s.Networks = "", map[string]*spec.ServiceNetworkConfig{name: nil}
}

// dropImpliedRestart avoids a warning about a setting that compose-go has added to depends_on.
func (s serviceTranslator) dropImpliedRestart(other string) {
	if dependency, ok := s.DependsOn[other]; ok {
		dependency.Restart = false
		s.DependsOn[other] = dependency
	}
}

func (s serviceTranslator) onHost(network string) bool {
	return s.project.Networks[network].Name == "host"
}

func (s serviceTranslator) addAlias(network, alias string) {
	a := s.Networks[network]
	isImplied := alias == s.Name && !s.extras.withoutNameAlias[network]
	if alias != "" && !isImplied && !s.onHost(network) && !slices.Contains(a.Aliases, alias) {
		a.Aliases = append(a.Aliases, alias)
	}
}

// addLinkAliases gives each linked service its alias, on the networks that it shares with the other.
func (t *translator) addLinkAliases(services map[string]serviceTranslator) {
	owners := map[[2]string]string{} // by network and alias
	for _, name := range sortedKeys(services) {
		s := services[name]
		for _, link := range s.Links {
			target, alias, _ := strings.Cut(link, ":")
			other, ok := services[target]
			if !ok {
				continue // the link is also a dependency, which is reported
			}
			s.dropImpliedRestart(target)
			alias = cmp.Or(alias, target)
			for _, network := range s.networksOfLink(other, alias) {
				id := [2]string{network, alias}
				if services[alias].ServiceConfig != nil && services[alias].hasNameOn(network) {
					owners[id] = alias
				}
				if owners[id] = cmp.Or(owners[id], target); owners[id] != target {
					t.failf(s.key+".links", "%.80q already names %s on a shared network; choose another alias",
						alias, owners[id])
				}
				other.addAlias(network, alias)
			}
		}
		s.Links = nil
	}
}

// hasNameOn reports whether the key of the service resolves on a network.
func (s serviceTranslator) hasNameOn(network string) bool {
	a := s.Networks[network]
	return a != nil && (!s.extras.withoutNameAlias[network] || slices.Contains(a.Aliases, s.Name))
}

// networksOfLink returns the networks on which a link adds its alias to the other service. A whole network sees an alias,
// so a name that the other service has switched off returns only if the link needs it, and only on one network.
func (s serviceTranslator) networksOfLink(other serviceTranslator, alias string) []string {
	common := slices.DeleteFunc(sortedKeys(s.Networks), func(network string) bool { return other.Networks[network] == nil })
	if alias != other.Name || len(common) == 0 {
		return common
	}
	if slices.ContainsFunc(common, other.hasNameOn) {
		return nil
	}
	s.note("links", "%s resolves on the whole network %s, despite use_service_name_alias: false, because a link becomes an alias",
		alias, common[0])
	return common[:1]
}

// isOnlyForIPv6 reports whether p is bound to [::], and no other entry opens the same port to IPv4.
func isOnlyForIPv6(p spec.ServicePortConfig, all []spec.ServicePortConfig) bool {
	if !isEveryIPv6Address(p.HostIP) {
		return false
	}
	return !slices.ContainsFunc(all, func(other spec.ServicePortConfig) bool {
		isSame := other.Published == p.Published && other.Target == p.Target && other.Protocol == p.Protocol
		return isSame && reachOf(other.HostIP) == everyAddress && !isEveryIPv6Address(other.HostIP)
	})
}

func isEveryIPv6Address(address string) bool {
	ip, _ := netip.ParseAddr(strings.Trim(address, "[]"))
	return ip == netip.IPv6Unspecified()
}

// translatePorts keeps the ports that Compose would open on every address.
func (s serviceTranslator) translatePorts() {
	for _, p := range s.Ports {
		s.extras.portTargets = append(s.extras.portTargets, exposedName(p.Target, p.Protocol))
	}
	networks := sortedKeys(s.Networks)
	internal := !slices.ContainsFunc(networks, func(name string) bool { return name != s.extras.siteNetwork && !s.project.Networks[name].Internal })
	if len(s.Ports) > 0 && (internal || slices.ContainsFunc(networks, s.onHost)) {
		s.note("ports",
			"not published, as in Compose, because the service is on the host's network or only on internal ones")
		s.Ports = nil
	}
	var published []spec.ServicePortConfig
	var loopback []string
	seen := map[string]bool{}
	for _, p := range s.Ports {
		first, _, isRange := strings.Cut(p.Published, "-")
		id := fmt.Sprintf("%s:%d/%s", first, p.Target, p.Protocol)
		s.noteAddressFamily(p, first)
		switch reach := reachOf(p.HostIP); {
		case reach == loopbackOnly && s.addLoopbackPort(p, first):
		case reach == loopbackOnly:
			loopback = append(loopback, strings.TrimPrefix(fmt.Sprintf("%s:%d", first, p.Target), ":"))
		case reach == oneAddress, isOnlyForIPv6(p, s.Ports):
			s.addAddressPort(p)
		case !seen[id]: // IPv4 and IPv6 can each have an entry
			seen[id] = true
			if isRange {
				s.note("ports", "port %d is published as %s, the first of %s", p.Target, first, p.Published)
			}
			published = append(published, spec.ServicePortConfig{
				Mode: modeInFiles(p.Mode), Target: p.Target, Published: first, Protocol: p.Protocol,
			})
		}
	}
	s.Ports = published
	if len(loopback) > 0 {
		s.note("ports", unservedLoopback, s.serviceName(s.Name), loopback[0])
	}
}
