package stack

import (
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/store"
)

// diffServices returns the fields in which two specs differ. s supplies the names of networks.
func diffServices(s *store.Snapshot, before, after *api.ServiceSpec) []*skep.FieldChange {
	return diff(serviceFields(s, before), serviceFields(s, after))
}

// diffNewService returns the fields that a new service sets.
func diffNewService(s *store.Snapshot, spec *api.ServiceSpec) []*skep.FieldChange {
	return diff(fields{}, withoutBoilerplate(serviceFields(s, spec)))
}

// diffNetworks returns the fields in which two specs differ.
func diffNetworks(before, after *api.NetworkSpec) []*skep.FieldChange {
	return diff(networkFields(before), networkFields(after))
}

// diffNewNetwork returns the fields that a new network sets.
func diffNewNetwork(spec *api.NetworkSpec) []*skep.FieldChange {
	return diff(fields{}, newNetworkFields(spec))
}

// diffLabels returns the labels in which two objects differ.
func diffLabels(before, after *api.Annotations) []*skep.FieldChange {
	return diff(labelFields(before), labelFields(after))
}

// diff returns the differences in the order of their keys.
func diff(before, after fields) []*skep.FieldChange {
	all := maps.Clone(before)
	maps.Copy(all, after)
	var changes []*skep.FieldChange
	for _, path := range slices.Sorted(maps.Keys(all)) {
		change := &skep.FieldChange{Path: path}
		if text, ok := before[path]; ok {
			change.Old = &text
		}
		if text, ok := after[path]; ok {
			change.New = &text
		}
		if change.Old == nil || change.New == nil || *change.Old != *change.New {
			changes = append(changes, change)
		}
	}
	return changes
}
