package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// exposedName returns a port of a container as expose has it, such as 3000 or 53/udp.
func exposedName(target uint32, protocol string) string {
	return strings.TrimSuffix(fmt.Sprintf("%d/%s", target, cmp.Or(protocol, "tcp")), "/tcp")
}

// unpublishedTargets returns those of a skep.StackService. Compose exposes the target of every entry in ports, also of
// one on a loopback address, and the proxies on a bridge take their port from that.
func (s serviceBuilder) unpublishedTargets() []string {
	h := s.extras.host
	if len(h.Networks) == 0 {
		return nil
	}
	exposed := map[string]bool{}
	for _, entry := range h.Expose {
		exposed[strings.TrimSuffix(entry, "/tcp")] = true
	}
	for _, p := range h.Ports {
		exposed[exposedName(p.Target, p.Protocol)] = true
	}
	for _, p := range s.Ports {
		exposed[exposedName(p.Target, p.Protocol)] = true
	}
	targets := slices.Compact(slices.Sorted(slices.Values(s.extras.portTargets)))
	return slices.DeleteFunc(targets, func(target string) bool { return exposed[target] })
}
