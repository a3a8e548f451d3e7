package history

import (
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/stack/object"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// followData changes the pins in content to the nodes to which the data has since been restored or moved. A rollback
// leaves data where it is, so a service could not start with its former pin.
func followData(s *store.Snapshot, content *skep.StackContent) {
	claimed := slices.DeleteFunc(claims.List(s), func(c *skep.VolumeClaim) bool { return indexOfService(content, c.Service) < 0 })
	for _, service := range content.Services {
		if former := coverage.PinnedTo(&api.Service{Spec: service.Spec}); former != "" {
			constraints := service.Spec.Task.Placement.Constraints
			constraints[slices.Index(constraints, coverage.PinPrefix+former)] = coverage.PinPrefix + nodeFor(s, service.Spec, former, claimed)
		}
	}
}

// nodeFor returns the node for a spec that was pinned to former.
func nodeFor(s *store.Snapshot, spec *api.ServiceSpec, former string, claimed []*skep.VolumeClaim) string {
	var homes []string
	for _, c := range claimed {
		mountsIt := func(m *api.Mount) bool { return claims.Within(m.Source, c.Source) }
		mayReturn := c.NodeId == former && claims.StateOf(c).Abandoned()
		if (claims.StateOf(c).Places() || mayReturn) && slices.ContainsFunc(object.MountsOf(spec.Task), mountsIt) {
			homes = append(homes, c.NodeId)
		}
	}
	current, _ := s.Services.Named(spec.Annotations.Name)
	present := coverage.PinnedTo(current)
	formerNode, _ := s.Nodes.Get(former)
	switch {
	case slices.Contains(homes, former):
		return former
	case slices.Contains(homes, present):
		return present
	case present != "" && state.FromCompose(spec) && model.NodeLost(formerNode) && len(homes) == 0: // a folder that is only read has no claim
		return present
	case len(slices.Compact(homes)) == 1:
		return homes[0]
	}
	return former
}
