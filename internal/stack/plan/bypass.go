package plan

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/sites/site"
	"skep/store"
)

// bypassWarnings warns of each port of svc that the proxy routes to and that is also published directly, unless the same
// was true of old. Either service may be nil.
func bypassWarnings(s *store.Snapshot, old, svc *api.Service) (warnings []string) {
	if site.Private(svc.GetSpec()) { // site.LeakOf reports its ports
		return nil
	}
	known := publishedSitePorts(s, old)
	for _, port := range publishedSitePorts(s, svc) {
		if !slices.Contains(known, port) {
			warnings = append(warnings, fmt.Sprintf("port %d of its site is also published on all addresses, where visitors "+
				"bypass the proxy with its HTTPS and passwords; remove it from ports, because the proxy does not need it", port))
		}
	}
	return warnings
}

func publishedSitePorts(s *store.Snapshot, stored *api.Service) (ports []uint32) {
	svc, _ := site.ServiceOf(s, stored)
	for _, p := range stored.GetSpec().GetEndpoint().GetPorts() {
		if p.GetProtocol() == api.PortConfig_TCP && slices.Contains(svc.RoutedPorts, p.GetTargetPort()) {
			ports = append(ports, p.GetTargetPort())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
