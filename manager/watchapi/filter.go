package watchapi

import (
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// filter reports whether an object matches.
type filter func(store.Object) bool

// parseFilters compiles an entry's filters. It allows one filter per property.
func parseFilters(kind store.Kind, filters []*api.SelectBy) ([]filter, error) {
	parsed := make([]filter, 0, len(filters))
	seen := make(map[string]bool, len(filters))
	for _, f := range filters {
		property, matches := compileFilter(kind, f)
		switch {
		case property == "":
			return nil, model.Errorf(model.Invalid, "a filter is empty: set one of its fields or remove it")
		case matches == nil:
			return nil, model.Errorf(model.Invalid, "a %s cannot be selected by %s: remove that filter", kind, property)
		case seen[property]:
			return nil, model.Errorf(model.Invalid, "two filters select by %s: remove one, or use separate entries", property)
		}
		seen[property] = true
		parsed = append(parsed, matches)
	}
	return parsed, nil
}

// compileFilter returns the property that f tests ("" if f is empty) and its predicate (nil
// if kind lacks the property).
func compileFilter(kind store.Kind, f *api.SelectBy) (property string, matches filter) {
	switch by := f.GetBy().(type) {
	case *api.SelectBy_Id:
		return "id", func(o store.Object) bool { return o.GetId() == by.Id }
	case *api.SelectBy_IdPrefix:
		return "id", func(o store.Object) bool { return strings.HasPrefix(o.GetId(), by.IdPrefix) }
	case *api.SelectBy_Name:
		return "name", func(o store.Object) bool { return nameOf(o) == by.Name }
	case *api.SelectBy_NamePrefix:
		return "name", func(o store.Object) bool { return strings.HasPrefix(nameOf(o), by.NamePrefix) }
	case *api.SelectBy_Custom:
		return "custom index", func(o store.Object) bool {
			return indexed(o, by.Custom.GetIndex(), func(v string) bool { return v == by.Custom.GetValue() })
		}
	case *api.SelectBy_CustomPrefix:
		return "custom index", func(o store.Object) bool {
			return indexed(o, by.CustomPrefix.GetIndex(), func(v string) bool { return strings.HasPrefix(v, by.CustomPrefix.GetValue()) })
		}
	case *api.SelectBy_ServiceId:
		return "service", typedFilter(kind, func(t *api.Task) bool { return t.GetServiceId() == by.ServiceId })
	case *api.SelectBy_Slot:
		return "service", typedFilter(kind, func(t *api.Task) bool {
			return t.GetServiceId() == by.Slot.GetServiceId() && t.GetSlot() == by.Slot.GetSlot()
		})
	case *api.SelectBy_NodeId:
		return "node", typedFilter(kind, func(t *api.Task) bool { return t.GetNodeId() == by.NodeId })
	case *api.SelectBy_DesiredState:
		return "desired state", typedFilter(kind, func(t *api.Task) bool { return t.GetDesiredState() == by.DesiredState })
	case *api.SelectBy_Role:
		return "role", typedFilter(kind, func(n *api.Node) bool { return n.GetRole() == by.Role })
	case *api.SelectBy_Membership:
		return "membership", typedFilter(kind, func(n *api.Node) bool { return n.GetSpec().GetMembership() == by.Membership })
	case *api.SelectBy_Kind:
		return "kind", typedFilter(kind, func(r *api.Resource) bool { return r.GetKind() == by.Kind })
	case *api.SelectBy_ReferencedNetworkId:
		return "referenced network", refersTo(kind, func(spec *api.TaskSpec) bool { return refersToNetwork(spec, by.ReferencedNetworkId) })
	case *api.SelectBy_ReferencedSecretId:
		return "referenced secret", refersTo(kind, func(spec *api.TaskSpec) bool { return refersToSecret(spec, by.ReferencedSecretId) })
	case *api.SelectBy_ReferencedConfigId:
		return "referenced config", refersTo(kind, func(spec *api.TaskSpec) bool { return refersToConfig(spec, by.ReferencedConfigId) })
	}
	return "", nil
}

// ofKind selects the resources of one extension.
func ofKind(name string) filter {
	return typedFilter(store.KindResource, func(r *api.Resource) bool { return r.GetKind() == name })
}

// typedFilter adapts a predicate on T. It returns nil if kind is not T's kind.
func typedFilter[T store.Object](kind store.Kind, matches func(T) bool) filter {
	var none T
	if store.KindOf(none) != kind {
		return nil
	}
	return func(o store.Object) bool {
		t, ok := o.(T)
		return ok && matches(t)
	}
}

// refersTo returns a filter on the task spec of services and tasks. Other kinds always
// match.
func refersTo(kind store.Kind, matches func(*api.TaskSpec) bool) filter {
	switch kind {
	case store.KindService:
		return typedFilter(kind, func(v *api.Service) bool { return matches(v.GetSpec().GetTask()) })
	case store.KindTask:
		return typedFilter(kind, func(t *api.Task) bool { return matches(t.GetSpec()) })
	default:
		return func(store.Object) bool { return true }
	}
}

func refersToNetwork(spec *api.TaskSpec, id string) bool {
	for _, n := range spec.GetNetworks() {
		if n.GetTarget() == id {
			return true
		}
	}
	return false
}

func refersToSecret(spec *api.TaskSpec, id string) bool {
	for r := range model.SecretsOf(spec) {
		if r.ID == id {
			return true
		}
	}
	return false
}

func refersToConfig(spec *api.TaskSpec, id string) bool {
	for r := range model.ConfigsOf(spec) {
		if r.ID == id {
			return true
		}
	}
	return false
}

// nameOf returns an object's display name.
func nameOf(o store.Object) string {
	switch o := o.(type) {
	case *api.Node:
		return o.GetDescription().GetHostname()
	case *api.Task:
		return model.TaskName(o)
	}
	return annotationsOf(o).GetName()
}

// indexed reports whether o has a matching value in the given custom index.
func indexed(o store.Object, index string, matches func(value string) bool) bool {
	for _, e := range annotationsOf(o).GetIndices() {
		if e.GetKey() == index && matches(e.GetVal()) {
			return true
		}
	}
	return false
}

func annotationsOf(o store.Object) *api.Annotations {
	switch o := o.(type) {
	case *api.Node:
		return o.GetSpec().GetAnnotations()
	case *api.Service:
		return o.GetSpec().GetAnnotations()
	case *api.Task:
		return o.GetAnnotations()
	case *api.Network:
		return o.GetSpec().GetAnnotations()
	case *api.Cluster:
		return o.GetSpec().GetAnnotations()
	case *api.Secret:
		return o.GetSpec().GetAnnotations()
	case *api.Config:
		return o.GetSpec().GetAnnotations()
	case *api.Volume:
		return o.GetSpec().GetAnnotations()
	case *api.Extension:
		return o.GetAnnotations()
	case *api.Resource:
		return o.GetAnnotations()
	}
	return nil
}
