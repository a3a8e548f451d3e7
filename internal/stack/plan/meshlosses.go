package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
)

// lostHostPorts returns a loss if ports would enter the routing mesh, although the Compose files do not say "mode:
// ingress". old may be nil.
func lostHostPorts(declared *skep.StackService, old, written *api.Service) []loss {
	wasInMesh := apply.PortsByID(api.PortConfig_INGRESS, old.GetSpec())
	added := slices.DeleteFunc(implicitMeshPorts(declared, written.GetSpec()), func(p *api.PortConfig) bool {
		return wasInMesh[apply.IDOf(p)] != nil
	})
	if len(added) == 0 {
		return nil
	}
	alternative := "put a proxy in front"
	if declared.Spec.GetGlobal() != nil {
		alternative = "write mode: host"
	}
	return []loss{{declared.Spec.Annotations.Name + ":host-ports", fmt.Sprintf("%s would be in the routing mesh, because %s, "+
		"and so be open on every machine, with a private address for every visitor, which an allow list of private ranges admits; "+
		"if you want that, write mode: ingress in ports, and otherwise %s",
		namePortEntries(added), apply.MeshCause(declared.Spec), alternative)}}
}

// implicitMeshPorts returns the ports that have no mode in the Compose files, and that are in the routing mesh because
// the service is global, has several replicas, or has the update order start-first.
func implicitMeshPorts(declared *skep.StackService, written *api.ServiceSpec) []*api.PortConfig {
	if apply.MeshCause(declared.Spec) == "" {
		return nil
	}
	return slices.DeleteFunc(apply.PortsWithoutMode(declared, written), func(p *api.PortConfig) bool {
		return p.PublishMode != api.PortConfig_INGRESS
	})
}

// namePortEntries names a port that has no number of its own by its target.
func namePortEntries(ports []*api.PortConfig) string {
	var numbers []string
	for _, p := range ports {
		numbers = append(numbers, fmt.Sprint(cmp.Or(p.PublishedPort, p.TargetPort)))
	}
	return namePorts(slices.Compact(numbers))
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
