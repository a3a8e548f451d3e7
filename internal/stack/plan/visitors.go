package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/stack/apply"
	"skep/internal/stack/object"
	"skep/internal/stack/remark"
	"skep/internal/state"
)

// noteHiddenVisitors says once for a project that the routing mesh hides the addresses of the clients of its new ports.
func noteHiddenVisitors(r *apply.Request, p *Prediction) {
	if p.After == nil || r.Options.Rollback {
		return
	}
	ports := newMeshPorts(p)
	if len(ports) == 0 {
		return
	}
	var numbers []string
	for _, port := range ports {
		numbers = append(numbers, fmt.Sprint(port.PublishedPort))
	}
	remark.AddToStack(p.Plan, remark.Remark{
		Code: remark.HiddenAddress, Severity: remark.Note,
		Text: namePorts(slices.Compact(numbers)) + ": your programs will see a private address instead of the visitor's",
		Next: "to keep it, write an entry of ports like " + hostModeEntry(ports[0]),
	})
}

// newMeshPorts returns the fixed ports that a project adds to the routing mesh, sorted. It leaves out those that get a
// warning from addAddressWarnings.
func newMeshPorts(p *Prediction) (ports []*api.PortConfig) {
	had := map[uint32]bool{}
	for _, svc := range object.ServicesOf(p.Before, p.Plan.Stack) {
		for _, port := range svc.GetSpec().GetEndpoint().GetPorts() {
			had[port.PublishedPort] = had[port.PublishedPort] || port.PublishMode == api.PortConfig_INGRESS
		}
	}
	for _, svc := range object.ServicesOf(p.After, p.Plan.Stack) {
		if !state.FromCompose(svc.GetSpec()) {
			continue
		}
		for _, port := range svc.GetSpec().GetEndpoint().GetPorts() {
			isFixedMeshPort := port.PublishMode == api.PortConfig_INGRESS && port.PublishedPort != 0
			hasWarning := isWebPortOfMesh(port) || isMailOrDNSPortOfMesh(port)
			if isFixedMeshPort && !hasWarning && !had[port.PublishedPort] {
				ports = append(ports, port)
			}
		}
	}
	slices.SortFunc(ports, func(a, b *api.PortConfig) int {
		return cmp.Or(cmp.Compare(a.PublishedPort, b.PublishedPort), cmp.Compare(a.Protocol, b.Protocol))
	})
	return ports
}

// namePorts returns "port 80", "ports 80 and 81", or for many "ports 80, 81, 82, 83, 84 and 7 more".
func namePorts(numbers []string) string {
	const maxNamed = 5
	last := len(numbers) - 1
	switch {
	case last == 0:
		return "port " + numbers[0]
	case last > maxNamed:
		return fmt.Sprintf("ports %s and %d more", strings.Join(numbers[:maxNamed], ", "), len(numbers)-maxNamed)
	}
	return "ports " + strings.Join(numbers[:last], ", ") + " and " + numbers[last]
}
