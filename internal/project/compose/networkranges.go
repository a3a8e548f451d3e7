package compose

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"skep/internal/data/mounts"
	"skep/internal/state"
	"skep/internal/sys/userfile"
	"skep/model"
)

// This file finds a range of addresses in the files, such as that of trusted proxies, which an overlay falls outside of.

var ipv4Range = regexp.MustCompile(`\b\d{1,3}(\.\d{1,3}){3}/\d{1,2}\b`)

// rangeList holds the ranges of one setting or file.
type rangeList struct {
	// key is the place for a warning, and origin names the setting or the file.
	key, origin string
	ranges      []netip.Prefix
}

// lostRange is a range that contains a bridge of the project, but not the overlay that replaces it.
type lostRange struct {
	key, origin, network string
	written              netip.Prefix
	// subnet is one in the range for a new bridge. It is the zero value if the engine would choose such a one.
	subnet      netip.Prefix
	subnetInUse bool
}

// bridgeSubnets says which addresses a network of the project has under Compose.
type bridgeSubnets struct {
	// present is empty once Compose has removed the bridge. It then had one of free, which an engine gives to new bridges.
	present, free []netip.Prefix
}

// findLostRange looks only at a network that the deploy creates. It does not propose the subnets in proposed again.
func (t *translator) findLostRange(key string, proposed []netip.Prefix) (lostRange, bool) {
	n := t.project.Networks[key]
	if n.Driver == "overlay" || t.hasIPv4Subnet(key) || t.swarmHasNetwork(key) { // the overlay gets a declared subnet too
		return lostRange{}, false
	}
	for _, list := range t.rangesOn(key) {
		if slices.ContainsFunc(list.ranges, t.containsOverlays) {
			continue
		}
		subnets := t.subnetsUnderCompose(key)
		subnets.free = slices.DeleteFunc(subnets.free, func(p netip.Prefix) bool { return slices.Contains(proposed, p) })
		for _, written := range list.ranges {
			if lost, found := subnets.lostBy(written); found {
				lost.key, lost.origin, lost.network = list.key, list.origin, n.Name
				return lost, true
			}
		}
	}
	return lostRange{}, false
}

func (t *translator) hasIPv4Subnet(key string) bool {
	for _, pool := range t.project.Networks[key].Ipam.Config {
		if subnet, _ := netip.ParsePrefix(pool.Subnet); subnet.Addr().Is4() {
			return true
		}
	}
	return false
}

// containsOverlays reports whether a range contains the start of the swarm's first address pool, where a new overlay is.
func (t *translator) containsOverlays(r netip.Prefix) bool {
	const usedBits = 16 // 256 overlays
	pool := t.networks.OverlayPool()
	return r.Contains(pool.Addr()) && r.Bits() <= max(pool.Bits(), usedBits)
}

func (t *translator) subnetsUnderCompose(key string) (subnets bridgeSubnets) {
	own, _ := t.networks.Local(t.localName(key))
	for _, n := range t.onProjectMachine(own) {
		subnets.present = append(subnets.present, parseIPv4Prefixes(n.Subnets)...)
	}
	defaults, _ := t.networks.Local(state.DefaultBridge)
	for _, n := range t.onProjectMachine(defaults) {
		subnets.free = append(subnets.free, parseIPv4Prefixes(n.FreeSubnets)...)
	}
	if len(subnets.free) == 0 { // no node tells the caller, so assume Docker's default pool
		subnets.free = []netip.Prefix{netip.MustParsePrefix("172.31.0.0/16")}
	}
	return subnets
}

// lostBy reports whether a range contains the bridge, and which subnet another bridge needs to be in it too.
func (b bridgeSubnets) lostBy(written netip.Prefix) (lostRange, bool) {
	// A range may be narrower than a bridge, whose gateway and containers have its first addresses.
	isInside := func(subnet netip.Prefix) bool { return written.Contains(subnet.Addr().Next()) }
	present, free := slices.IndexFunc(b.present, isInside), slices.IndexFunc(b.free, isInside)
	if len(b.present) > 0 && present < 0 {
		return lostRange{}, false
	}
	if free < 0 && present < 0 {
		return lostRange{}, false
	}
	if free < 0 {
		return lostRange{written: written, subnet: b.present[present], subnetInUse: true}, true
	}
	if slices.ContainsFunc(b.free, func(subnet netip.Prefix) bool { return !isInside(subnet) }) {
		return lostRange{written: written, subnet: b.free[free]}, true
	}
	return lostRange{written: written}, true
}

func (t *translator) warnOfLostRange(lost lostRange, bridge *externalBridge) {
	remedy := bridge.steps()
	isGatewayOnly := lost.subnet.IsValid() && lost.written.IsSingleIP()
	if isGatewayOnly {
		remedy += "; also widen the range to " + lost.subnet.String() + ", because a port on loopback is not reached from the gateway"
	}
	if _, lacking := t.networks.Local(state.DefaultBridge); lacking != "" {
		remedy = "add the range of the overlays, " + t.networks.OverlayPool().String()
	}
	t.warnf(t.at(lost.key), "the range %s in %.200s contains the addresses of a bridge, but not those of the overlay %s, "+
		"so the service may refuse its proxy or other clients; %s", lost.written, lost.origin, lost.network, remedy)
}

// rangesOn returns the ranges in the environment, the command and the small files of the services on a network.
func (t *translator) rangesOn(network string) (lists []rangeList) {
	add := func(key, origin, text string) {
		if ranges := rangesIn(text); len(ranges) > 0 {
			lists = append(lists, rangeList{key: key, origin: origin, ranges: ranges})
		}
	}
	for _, name := range sortedKeys(t.project.Services) {
		if !t.receivesOn(name, network) {
			continue
		}
		s, key := t.project.Services[name], "services."+name
		for _, variable := range sortedKeys(s.Environment) {
			add(key+".environment", variable, valueOr(s.Environment[variable], ""))
		}
		add(key+".command", "the command", strings.Join(slices.Concat(s.Entrypoint, s.Command), " "))
		for _, path := range t.smallFilesOf(name) {
			add(key+".volumes", path, readSettings(path))
		}
		for _, reference := range s.Configs {
			config := t.project.Configs[reference.Source]
			add(key+".configs", "the config "+reference.Source, config.Content+readSettings(config.File))
		}
	}
	return lists
}

// receivesOn reports whether other containers or a published port can reach a service on a network.
func (t *translator) receivesOn(name, network string) bool {
	if owner := ownerOf(t.written, name); owner != "" {
		name = owner
	}
	_, joins := t.project.Services[name].Networks[network]
	return joins && t.written[name].NetworkMode != "none"
}

// smallFilesOf returns the files in the relative mounts of a service.
func (t *translator) smallFilesOf(name string) (files []string) {
	isOwn := func(u mounts.Use) bool { return u.Service == t.serviceName(name) }
	for _, path := range sortedKeys(t.relative) {
		if slices.ContainsFunc(t.relative[path].Uses, isOwn) {
			found, _ := filesIn(path, false, t.isOtherMount) // a large folder holds data rather than settings
			files = append(files, found...)
		}
	}
	return files
}

func readSettings(path string) string {
	if path == "" {
		return ""
	}
	data, _ := userfile.Read(path, model.MaxConfigSize) // a file that the stack needs is reported later
	return string(data)
}

// rangesIn skips the lines that are comments.
func rangesIn(text string) (ranges []netip.Prefix) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "#") && !strings.HasPrefix(line, ";") {
			ranges = append(ranges, parseIPv4Prefixes(ipv4Range.FindAllString(line, -1))...)
		}
	}
	return ranges
}

func parseIPv4Prefixes(texts []string) (prefixes []netip.Prefix) {
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix.Addr().Is4() {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes
}
