package compose

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-connections/nat"
)

// expandPorts gives each target port of a service its own entry, because Docker's loader takes
// quadratic time for a range.
func (d *document) expandPorts(service mapping, key string, extras *serviceExtras) error {
	var entries []any
	for i, entry := range list(service["ports"]) {
		expanded := []any{entry}
		if short, ok := entry.(string); ok {
			var err error
			if expanded, err = d.shortPorts(short, join(key, strconv.Itoa(i))); err != nil {
				return err
			}
		}
		entries = append(entries, expanded...)
	}
	if len(entries) == 0 {
		return nil
	}
	var ports []types.ServicePortConfig
	if err := loader.Transform(entries, &ports); err != nil {
		return d.at(key).errorf("%w", err)
	}
	service["ports"], extras.ports = entries, append(extras.ports, ports...)
	return nil
}

// shortPorts expands [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL] in the loader's order, without the address.
func (d *document) shortPorts(short, key string) ([]any, error) {
	ports, err := nat.ParsePortSpec(short)
	if err != nil {
		return nil, d.at(key).errorf("%w; write PUBLISHED:TARGET[/PROTOCOL]", err)
	}
	if address := ports[0].Binding.HostIP; address != "" && address != "0.0.0.0" && address != "::" {
		d.warnf(d.at(key), "the address %s is ignored: a swarm publishes a port on all addresses of a node", address)
	}
	count := len(ports)
	if first, last, err := nat.ParsePortRangeToInt(ports[0].Binding.HostPort); err == nil {
		count = max(count, last-first+1) // several published ports can share a target
	}
	if err := d.charge(key, count, 0); err != nil {
		return nil, err
	}
	slices.SortFunc(ports, func(a, b nat.PortMapping) int { return cmp.Compare(a.Port, b.Port) })
	out := make([]any, len(ports))
	for i, p := range ports {
		out[i] = p.Binding.HostPort + ":" + string(p.Port)
	}
	return out, nil
}
