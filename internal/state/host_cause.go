package state

import (
	"maps"
	"slices"
	"strings"
)

// Cause says in the words of a Compose file why a service has host settings, such as "uses devices and privileged". It
// continues a sentence about the service.
func (h HostSettings) Cause() string {
	if h.OnlyExposes() {
		return "publishes its port " + h.Expose[0] + " more than once"
	}
	var clauses, networks []string
	for _, n := range h.Networks {
		networks = append(networks, n.Name)
	}
	if len(networks) > 0 {
		clauses = append(clauses, "joins the local network "+strings.Join(networks, " and "))
	}
	if h.NetworkOf != "" {
		clauses = append(clauses, "uses the network of "+h.NetworkOf)
	}
	if h.SharesNetwork {
		clauses = append(clauses, "shares its network with another service")
	}
	if len(h.Ports) > 0 {
		clauses = append(clauses, "publishes a port on one address")
	}
	if h.UnconfinedPaths {
		clauses = append(clauses, "uses "+UnconfinedPathsOption)
	}
	plain := HostSettings{
		Devices: h.Devices, DeviceCgroupRules: h.DeviceCgroupRules, GPUs: h.GPUs, ReservedDevices: h.ReservedDevices,
		Runtime: h.Runtime, Privileged: h.Privileged, PID: h.PID, IPC: h.IPC, UTS: h.UTS, UsernsMode: h.UsernsMode, Cgroup: h.Cgroup,
		ContainerOptions: h.ContainerOptions, DeviceLimits: h.DeviceLimits,
	}
	if keys := slices.Sorted(maps.Keys(plain.ByComposeKey())); len(keys) > 0 {
		clauses = append(clauses, "uses "+strings.Join(keys, " and "))
	}
	return strings.Join(clauses, " and ")
}
