package reservednames

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Of returns the container name to reserve for a service with this spec, or "" if it needs none.
func Of(spec *api.ServiceSpec) string {
	if !model.IsProjectDaemon(spec) {
		return ""
	}
	svc := &api.Service{Spec: spec}
	if !claims.WritesLastingData(svc, claims.FirstTask(svc)) {
		return ""
	}
	return cmp.Or(spec.Annotations.Labels[state.ContainerNameLabel], DefaultName(spec))
}

// DefaultName returns the name that Compose gives the first container of a service without a container_name.
func DefaultName(spec *api.ServiceSpec) string {
	project := spec.GetAnnotations().GetLabels()[model.StackLabel]
	return project + "-" + strings.TrimPrefix(spec.GetAnnotations().GetName(), project+"_") + "-1"
}

// spellings returns the name to reserve and, for a default name, that of Compose 1, which Debian 12 ships.
func spellings(spec *api.ServiceSpec, name string) []string {
	if name != DefaultName(spec) {
		return []string{name}
	}
	return []string{name, spec.GetAnnotations().GetName() + "_1"}
}

// byNode returns the reservations of each node that has any.
func byNode(s *store.Snapshot) map[string][]*skep.NameReservation {
	var needs []*api.Service
	for svc := range s.Services.All() {
		if Of(svc.GetSpec()) != "" {
			needs = append(needs, svc)
		}
	}
	if len(needs) == 0 {
		return nil
	}
	listed := claims.List(s)
	reservations := map[string][]*skep.NameReservation{}
	overlays := overlaysByStack(s)
	for _, svc := range needs {
		project := claims.StackOf(svc)
		for _, nodeID := range homesOf(s, svc, listed) {
			for _, name := range spellings(svc.GetSpec(), Of(svc.GetSpec())) {
				r := &skep.NameReservation{Project: project, ContainerName: name, Overlays: overlays[project]}
				reservations[nodeID] = append(reservations[nodeID], r)
			}
		}
	}
	for _, list := range reservations {
		slices.SortFunc(list, func(a, b *skep.NameReservation) int {
			return cmp.Or(strings.Compare(a.ContainerName, b.ContainerName), strings.Compare(a.Project, b.Project))
		})
	}
	return reservations
}

// overlaysByStack returns the sorted names of the networks that each stack has in the swarm.
func overlaysByStack(s *store.Snapshot) map[string][]string {
	names := map[string][]string{}
	for n := range s.Networks.All() {
		stack := n.GetSpec().GetAnnotations().GetLabels()[model.StackLabel]
		names[stack] = append(names[stack], store.NameOf(n))
	}
	for _, ofStack := range names {
		slices.Sort(ofStack)
	}
	return names
}

// homesOf returns the IDs of the nodes where svc runs, or where it would run again after a stop.
func homesOf(s *store.Snapshot, svc *api.Service, listed []*skep.VolumeClaim) []string {
	homes := map[string]bool{pin.Node(svc.GetSpec().GetTask()): true}
	for t := range s.TasksOf(svc.GetId()) {
		if model.Wanted(t.GetDesiredState()) {
			homes[t.GetNodeId()] = true
		}
	}
	for _, c := range listed {
		if c.GetService() == store.NameOf(svc) && claims.StateOf(c).Places() {
			homes[c.GetNodeId()] = true
		}
	}
	delete(homes, "")
	return slices.Collect(maps.Keys(homes))
}
