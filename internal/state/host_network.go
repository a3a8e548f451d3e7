package state

import (
	"skep/api"
	"skep/api/skep"
)

// PackagedFirewallFile is swarmd's --firewall-file in the systemd unit and in the manual.
const PackagedFirewallFile = "/var/lib/skep/firewall.nft"

// Firewall reports whether a cluster has its firewall turned on.
func Firewall(spec *api.ClusterSpec) bool {
	return spec.GetAnnotations().GetLabels()[FirewallLabel] == "true"
}

// CheckFirewallLabel rejects a value of FirewallLabel that is neither on nor off.
func CheckFirewallLabel(spec *api.ClusterSpec) error {
	return checkChoice(spec.GetAnnotations().GetLabels(), FirewallLabel, "true", "false")
}

// HostNetworkID returns the ID of the resource that stores the report of a swarmd.
func HostNetworkID(nodeID string) string { return HostNetworkKind + "." + nodeID }

// HostNetworkResource returns the resource that stores h.
func HostNetworkResource(h *skep.HostNetwork) (*api.Resource, error) {
	id := HostNetworkID(h.GetNodeId())
	return resourceWith(HostNetworkKind, id, id, h)
}

// HostNetworkOf returns the report that r stores, and false if r is nil or stores none.
func HostNetworkOf(r *api.Resource) (*skep.HostNetwork, bool) {
	return payloadOf[*skep.HostNetwork](r, HostNetworkKind)
}
