package plan

import (
	"cmp"
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/store"
)

// lostHostPorts reports the host ports that would move into the routing mesh, although the files do not name that mode.
func lostHostPorts(declared *skep.StackService, old, written *api.Service) []loss {
	wasOnHost := apply.PortsByID(api.PortConfig_HOST, old.GetSpec())
	moved := slices.DeleteFunc(unnamedMeshPorts(declared, written.GetSpec()), func(p *api.PortConfig) bool {
		return wasOnHost[apply.IDOf(p)] == nil
	})
	if len(moved) == 0 {
		return nil
	}
	return []loss{{store.NameOf(old) + ":host-ports", fmt.Sprintf("%s would move into the routing mesh, because %s, "+
		"and so be open on every machine, with a private address for every visitor; if you want that, write mode: ingress in ports",
		namePortEntries(moved), apply.MeshCause(declared.Spec))}}
}

// unnamedMeshPorts returns the ports that are in the routing mesh only because of the replicas or the order in the files.
func unnamedMeshPorts(declared *skep.StackService, written *api.ServiceSpec) []*api.PortConfig {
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
