package firewall

import (
	"net/netip"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/collection"
)

// The limits of a report.
const (
	MaxAddresses  = 32
	MaxRoutes     = 256
	MaxProblemLen = 1024
)

// Address returns the canonical form of an IP address, and false if text is none that a packet can come from.
func Address(text string) (string, bool) {
	addr, err := netip.ParseAddr(text)
	addr = addr.Unmap().WithZone("")
	return addr.String(), err == nil && !addr.IsUnspecified()
}

// Host is a machine with the report of its swarmd.
type Host struct {
	pair.Machine
	Report *skep.HostNetwork
}

// Hosts returns the machines that have reported. It ignores the reports of removed nodes.
func Hosts(s *store.Snapshot) []Host {
	var hosts []Host
	for _, report := range collection.HostNetworks().All(s) {
		swarmd, exists := s.Nodes.Get(report.GetNodeId())
		machine := pair.MachineOf(s.Nodes.Get, swarmd)
		if exists && !collection.MachineWithdrawn(s, machine) {
			hosts = append(hosts, Host{Machine: machine, Report: report})
		}
	}
	return hosts
}

// Routes returns the destinations of the machine's routes.
func (h Host) Routes() []netip.Prefix {
	var routes []netip.Prefix
	for _, text := range h.Report.GetRoutes() {
		if route, err := netip.ParsePrefix(text); err == nil {
			routes = append(routes, route.Masked())
		}
	}
	return routes
}

// Filters reports whether the machine has confirmed a list of addresses.
func (h Host) Filters() bool { return len(h.Report.GetAdmitted()) > 0 }

// Drops returns those of some addresses that the machine's firewall does not admit.
func (h Host) Drops(addresses []string) []string {
	if !h.Filters() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(addresses), func(addr string) bool { return slices.Contains(h.Report.GetAdmitted(), addr) })
}

// Problem returns an error as a report holds it, or "" for nil.
func Problem(err error) string {
	if err == nil {
		return ""
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	return strings.ToValidUTF8(text[:min(len(text), MaxProblemLen)], "")
}

// BackendOf returns the firewall backend of the engine of m, as far as its swarmd has reported it.
func BackendOf(s *store.Snapshot, m pair.Machine) skep.HostNetwork_FirewallBackend {
	report, _ := collection.HostNetworks().Get(s, state.HostNetworkID(m.Swarmd.GetId()))
	return report.GetFirewallBackend()
}
