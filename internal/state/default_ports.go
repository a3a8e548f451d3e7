package state

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
)

// DefaultPorts is the value of DefaultPortsLabel: the host ports of a project's service for which its files name no mode.
// Such a port refuses the IPv6 visitors that cannot keep their address. It is AllDefaultPorts, or a list of [PortEntryText].
// An entry that starts with IPv4OnlyPrefix refuses them all.
type DefaultPorts string

// AllDefaultPorts stands for all host ports of a service.
const AllDefaultPorts DefaultPorts = "all"

// IPv4OnlyPrefix is the address by which the files keep a port from IPv6.
const IPv4OnlyPrefix = "0.0.0.0:"

// PortEntryText formats an entry of ports as "8080:80/tcp". published is 0 if the engine chooses it.
func PortEntryText(published, target uint32, protocol string) string {
	return fmt.Sprintf("%d:%d/%s", published, target, strings.ToLower(protocol))
}

// Has reports whether d includes the entry with a [PortEntryText].
func (d DefaultPorts) Has(entry string) bool {
	return d == AllDefaultPorts || d.lists(entry) || d.IsIPv4Only(entry)
}

// IsIPv4Only reports whether the files bind an entry only to 0.0.0.0.
func (d DefaultPorts) IsIPv4Only(entry string) bool { return d.lists(IPv4OnlyPrefix + entry) }

func (d DefaultPorts) lists(text string) bool {
	return strings.Contains(","+string(d)+",", ","+text+",")
}

// DefaultPortsOf returns the value of a task's label, which may be empty.
func DefaultPortsOf(spec *api.TaskSpec) DefaultPorts {
	return DefaultPorts(spec.GetContainer().GetLabels()[DefaultPortsLabel])
}

// SetDefaultPorts stores d in c, or removes the label if d is empty.
func SetDefaultPorts(c *api.ContainerSpec, d DefaultPorts) {
	if d == "" {
		delete(c.Labels, DefaultPortsLabel)
		return
	}
	if c.Labels == nil {
		c.Labels = map[string]string{}
	}
	c.Labels[DefaultPortsLabel] = string(d)
}

// NamesIngress reports whether spec has NamesIngressLabel.
func NamesIngress(spec *api.ServiceSpec) bool { return serviceLabel(spec, NamesIngressLabel) == "true" }

// PortsIn returns the ports of a service that have a mode.
func PortsIn(mode api.PortConfig_PublishMode, spec *api.ServiceSpec) []*api.PortConfig {
	return slices.DeleteFunc(slices.Clone(spec.GetEndpoint().GetPorts()), func(p *api.PortConfig) bool { return p.GetPublishMode() != mode })
}

// RepeatedTargets returns the ports of a container that have several entries in ports, such as 80/tcp, sorted.
func RepeatedTargets(ports []*api.PortConfig) (repeated []string) {
	entries := map[string]int{}
	for _, p := range ports {
		target := fmt.Sprintf("%d/%s", p.GetTargetPort(), strings.ToLower(p.GetProtocol().String()))
		entries[target]++
		if entries[target] == 2 {
			repeated = append(repeated, target)
		}
	}
	slices.Sort(repeated)
	return repeated
}
