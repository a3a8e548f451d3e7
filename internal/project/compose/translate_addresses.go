package compose

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"

	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/internal/state"
	"skep/internal/sys/userfile"
	"skep/model"
)

// staticAddress is an ipv4_address or an ipv6_address in the files.
type staticAddress struct {
	// service and network are keys.
	service, network string
	setting, address string
}

func (a staticAddress) key() string {
	return "services." + a.service + ".networks." + a.network + "." + a.setting
}

func (a staticAddress) isIn(subnet string) bool {
	prefix, _ := netip.ParsePrefix(subnet)
	address, err := netip.ParseAddr(a.address)
	return err != nil || prefix.Contains(address) // an invalid address has an error of its own
}

// staticAddresses returns those on the network with the given key.
func (t *translator) staticAddresses(network string) (found []staticAddress) {
	for _, service := range sortedKeys(t.project.Services) {
		config := valueOr(t.project.Services[service].Networks[network], spec.ServiceNetworkConfig{})
		if config.Ipv4Address != "" {
			found = append(found, staticAddress{service, network, "ipv4_address", config.Ipv4Address})
		}
		if config.Ipv6Address != "" {
			found = append(found, staticAddress{service, network, "ipv6_address", config.Ipv6Address})
		}
	}
	return found
}

// isNeeded reports whether something may depend on a static address. encoded is the translated project.
func (t *translator) isNeeded(a staticAddress, encoded []byte) bool {
	n := t.project.Networks[a.network]
	reachedFromOutside := bool(n.External) || cmp.Or(n.Driver, "bridge") != "bridge"
	return reachedFromOutside || t.mentions(a.address, encoded)
}

// checkStaticAddresses refuses the needed static addresses on the swarm's networks. The others only pin a container,
// and are later ignored with a warning.
func (t *translator) checkStaticAddresses(encoded []byte) {
	for _, key := range sortedKeys(t.project.Networks) {
		for _, a := range t.staticAddresses(key) {
			if !t.options.IgnoreUnsupported && t.isNeeded(a, encoded) {
				t.failf(a.key(), "%s; or remove the address, or add --ignore-unsupported", t.whyNotLocal(key))
			}
		}
	}
}

// whyNotLocal explains how a static address on a network of the swarm becomes possible.
func (t *translator) whyNotLocal(key string) string {
	const cause = "a swarm chooses the addresses of its tasks"
	n := t.project.Networks[key]
	switch {
	case t.swarmHasNetwork(key) && bool(n.External):
		return fmt.Sprintf("%s, and %s is a network of the swarm; to make it a local network, remove the stacks that use it, "+
			"run 'swarmctl network rm %[2]s' and 'docker network create --subnet SUBNET %[2]s', and deploy them again", cause, n.Name)
	case t.swarmHasNetwork(key):
		return fmt.Sprintf("%s, and %s is an overlay already; to make it a local network, an admin runs 'swarmctl stack rm %s', "+
			"which stops the project and keeps its data, and deploys again", cause, n.Name, t.name)
	case !state.IsLocalDriver(cmp.Or(n.Driver, "bridge")):
		return cause + "; for a local network, change the driver to bridge"
	}
	_, lacking := t.networks.Local(n.Name)
	return cause + ", and a local network needs " + lacking
}

// mentions reports whether an address occurs again in the project, or in one of the small files that its services get.
func (t *translator) mentions(address string, encoded []byte) bool {
	pattern := regexp.MustCompile(`(?i)` + regexp.QuoteMeta(address) + `\b`)
	var files []string
	for _, c := range t.project.Configs {
		files = append(files, c.File)
	}
	for _, s := range t.project.Secrets {
		files = append(files, s.File)
	}
	for path := range t.relative {
		found, _ := filesIn(path, false, t.isOtherMount) // a large folder holds data rather than settings
		files = append(files, found...)
	}
	return len(pattern.FindAll(encoded, 2)) > 1 || slices.ContainsFunc(files, func(path string) bool {
		data, _ := userfile.Read(path, model.MaxConfigSize) // a file that the stack needs is reported later
		return pattern.Match(data)
	})
}
