package fit

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
)

// Needs is what a task takes from its node.
type Needs struct {
	CPU     int64 // in billionths of a CPU
	Memory  int64 // in bytes
	Generic []*api.GenericResource
	Ports   []Port
}

// NeedsOf returns the needs of a task with the given spec and ports.
func NeedsOf(spec *api.TaskSpec, ports []*api.PortConfig) Needs {
	reserved := spec.GetResources().GetReservations()
	return Needs{
		CPU: reserved.GetNanoCpus(), Memory: reserved.GetMemoryBytes(), Generic: reserved.GetGeneric(),
		Ports: fixedPorts(ports),
	}
}

// Reserves reports whether any resource is reserved.
func (d *Needs) Reserves() bool { return d.CPU > 0 || d.Memory > 0 || len(d.Generic) > 0 }

// Competes reports whether other tasks can leave too little for these needs.
func (d *Needs) Competes() bool { return d.Reserves() || len(d.Ports) > 0 }

// Clashes reports whether one of ports is a host port that d needs.
func (d *Needs) Clashes(ports []*api.PortConfig) bool {
	return slices.ContainsFunc(fixedPorts(ports), func(p Port) bool { return slices.Contains(d.Ports, p) })
}

// Port is a fixed port on the host.
type Port struct {
	Protocol api.PortConfig_Protocol
	Number   uint32
}

// String returns text such as "80/tcp".
func (p Port) String() string {
	return fmt.Sprintf("%d/%s", p.Number, strings.ToLower(p.Protocol.String()))
}

// fixedPorts returns the host-mode ports whose number is not left to the node.
func fixedPorts(configs []*api.PortConfig) []Port {
	var ports []Port
	for _, p := range configs {
		if p.GetPublishMode() == api.PortConfig_HOST && p.GetPublishedPort() != 0 {
			ports = append(ports, Port{p.GetProtocol(), p.GetPublishedPort()})
		}
	}
	return ports
}
