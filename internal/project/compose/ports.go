package compose

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"github.com/docker/go-connections/nat"
)

// expandPorts gives each target port of a service its own entry, because Docker's loader takes
// quadratic time for a range.
func (d *document) expandPorts(service mapping, key string, extras *serviceExtras) {
	var entries []any
	for i, entry := range list(service["ports"]) {
		entryKey := itemKey(key, i)
		var expanded []any
		var address string
		var err error
		switch entry := entry.(type) {
		case string:
			expanded, address, err = d.shortPorts(entry, entryKey)
		case mapping:
			expanded, address = []any{entry}, text(entry["host_ip"])
		}
		var ports []types.ServicePortConfig
		if err == nil && len(expanded) > 0 {
			err = loader.Transform(expanded, &ports)
		}
		if err != nil {
			d.failf(entryKey, "%w", err)
		}
		if len(ports) == 0 {
			continue
		}
		exposure := d.portExposure(entryKey, address, ports[0])
		for _, p := range ports {
			extras.bound[idOf(p)] = exposure
		}
		entries, extras.ports = append(entries, expanded...), append(extras.ports, ports...)
	}
	if service["ports"] != nil {
		service["ports"] = entries
	}
}

// shortPorts expands [[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL] in the loader's order.
func (d *document) shortPorts(short, key string) (entries []any, address string, err error) {
	if d.stopped {
		return nil, "", nil
	}
	ports, err := nat.ParsePortSpec(short)
	if err != nil {
		return nil, "", fmt.Errorf("%w; write PUBLISHED:TARGET[/PROTOCOL]", err)
	}
	count := len(ports)
	if first, last, err := nat.ParsePortRangeToInt(ports[0].Binding.HostPort); err == nil {
		count = max(count, last-first+1) // several published ports can share a target
	}
	if err := d.charge(key, count, 0); err != nil {
		return nil, "", err
	}
	slices.SortFunc(ports, func(a, b nat.PortMapping) int { return cmp.Compare(a.Port, b.Port) })
	for _, p := range ports {
		entries = append(entries, p.Binding.HostPort+":"+string(p.Port))
	}
	return entries, ports[0].Binding.HostIP, nil
}
