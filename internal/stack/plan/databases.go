package plan

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/sites/site"
	"skep/internal/state"
)

// databaseWarnings warns of each database port that svc publishes on all addresses, unless old published the port too.
// Either service may be nil.
func databaseWarnings(old, svc *api.Service) []string {
	var warnings []string
	seen := slices.Clone(old.GetSpec().GetEndpoint().GetPorts())
	for _, p := range svc.GetSpec().GetEndpoint().GetPorts() {
		sameTarget := func(o *api.PortConfig) bool {
			return o.GetTargetPort() == p.GetTargetPort() && o.GetProtocol() == p.GetProtocol()
		}
		database := site.DatabaseOn(p.GetTargetPort())
		if database == "" || p.GetProtocol() != api.PortConfig_TCP || slices.ContainsFunc(seen, sameTarget) {
			continue
		}
		seen = append(seen, p)
		published := p.GetPublishedPort()
		if published == 0 {
			published = p.GetTargetPort()
		}
		// Only a project has loopback ports: a stack would ignore the address.
		loopback := fmt.Sprintf(`write "127.0.0.1:%d:%d"`, published, p.GetTargetPort())
		if !state.IsProject(svc.GetSpec()) {
			loopback += " and deploy with --compose"
		}
		warnings = append(warnings, fmt.Sprintf("port %d (%s) is published on all addresses, also past ufw; other services "+
			"need no published port, and for the machine alone, %s", p.GetTargetPort(), database, loopback))
	}
	return warnings
}
