package takeover

import (
	"slices"
	"strings"

	"skep/api"
	"skep/internal/network/ingress"
	"skep/model"
	"skep/store"
)

// dualStackWarning names the overlay networks that have an IPv6 subnet, or returns "". Skep assigns
// addresses on them, as Docker 20.10 did, but the allocator of newer Docker managers fails to.
func dualStackWarning(s *store.Snapshot) string {
	isIPv6 := func(c *api.IPAMConfig) bool { return strings.Contains(c.GetSubnet(), ":") }
	var names []string
	for n := range s.Networks.All() {
		if slices.ContainsFunc(n.GetIpam().GetConfigs(), isIPv6) {
			names = append(names, store.NameOf(n))
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "Docker 28 and 29 start no new task on a network with an IPv6 subnet, even to replace one that failed: " +
		"first move the services of " + strings.Join(names, ", ") + " to networks without one"
}

// retargetedPortsWarning names the services whose tasks list earlier targets of a port, or returns "". A
// Docker manager drops those entries from new tasks, and Docker 29 then closes the port (package ingress).
func retargetedPortsWarning(s *store.Snapshot) string {
	var names []string
	for t := range s.Tasks.All() {
		if !model.Terminal(t.GetStatus().GetState()) && ingress.Extended(t) {
			names = append(names, t.GetServiceAnnotations().GetName())
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "the target of a published port was changed, so the next update under Docker closes that port on Docker 29: " +
		"after the revert, scale " + strings.Join(slices.Compact(names), ", ") + " to 0 and back"
}
