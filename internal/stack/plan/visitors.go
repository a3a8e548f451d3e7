package plan

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/stack/apply"
	"skep/internal/stack/remark"
)

// noteHiddenVisitors says once that the replicas or the order of a project's service put its new ports into the routing mesh.
func noteHiddenVisitors(r *apply.Request, p *Prediction) {
	if p.After == nil || r.Options.Rollback {
		return
	}
	changes := serviceChanges(p.Plan.Changes)
	for _, declared := range r.Services {
		name := declared.Spec.Annotations.Name
		old, _ := p.Before.Services.Named(name)
		wasInMesh := apply.PortsByID(api.PortConfig_INGRESS, old.GetSpec())
		added := slices.DeleteFunc(unnamedMeshPorts(declared, declared.Spec), func(port *api.PortConfig) bool {
			return wasInMesh[apply.IDOf(port)] != nil
		})
		if len(added) > 0 && changes[name] != nil {
			remark.Add(changes[name], remark.Remark{
				Code: remark.HiddenAddress,
				Text: fmt.Sprintf("%s will be in the routing mesh, because %s, so every visitor gets a private address, "+
					"which an allow list of private ranges admits", namePortEntries(added), apply.MeshCause(declared.Spec)),
				Next: "to keep the addresses, put a proxy in front",
			})
		}
	}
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
