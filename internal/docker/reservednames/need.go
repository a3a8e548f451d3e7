package reservednames

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/site"
	"skep/internal/state"
	"skep/internal/state/swarmname"
	"skep/internal/volumes/claims"
	"skep/internal/workload/pin"
	"skep/model"
	"skep/store"
)

// Of returns the container name to reserve for a service with this spec, or "" if it needs none.
func Of(s *store.Snapshot, spec *api.ServiceSpec) string {
	if !state.FromCompose(spec) || model.Job(spec) {
		return ""
	}
	svc := &api.Service{Spec: spec}
	if !claims.WritesLastingData(svc, claims.FirstTask(svc)) || isProtected(s, spec) {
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

// isProtected reports whether an overlay keeps Compose from starting a service.
func isProtected(s *store.Snapshot, spec *api.ServiceSpec) bool {
	if owner, isClient := s.Services.Named(state.HostSettingsOf(spec.GetTask()).NetworkOf); isClient {
		spec = owner.GetSpec()
	}
	return slices.ContainsFunc(spec.GetTask().GetNetworks(), func(a *api.NetworkAttachmentConfig) bool {
		network, exists := s.Networks.Get(a.GetTarget())
		if !exists {
			network, exists = s.Networks.Named(a.GetTarget())
		}
		return exists && refusesCompose(network)
	})
}

func refusesCompose(network *api.Network) bool {
	driver := cmp.Or(network.GetSpec().GetDriverConfig().GetName(), model.OverlayDriver)
	if driver != model.OverlayDriver || network.GetSpec().GetAttachable() {
		return false
	}
	// Compose does not join a network that the files do not name.
	name := store.NameOf(network)
	return name != site.ProxyNetwork && !swarmname.StandsForNetworkMode(name)
}

// byNode returns the reservations of each node that has any.
func byNode(s *store.Snapshot) map[string][]*skep.NameReservation {
	var needs []*api.Service
	for svc := range s.Services.All() {
		if Of(s, svc.GetSpec()) != "" {
			needs = append(needs, svc)
		}
	}
	if len(needs) == 0 {
		return nil
	}
	listed := claims.List(s)
	reservations := map[string][]*skep.NameReservation{}
	for _, svc := range needs {
		for _, nodeID := range homesOf(s, svc, listed) {
			for _, name := range spellings(svc.GetSpec(), Of(s, svc.GetSpec())) {
				reservations[nodeID] = append(reservations[nodeID], &skep.NameReservation{Project: claims.StackOf(svc), ContainerName: name})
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
