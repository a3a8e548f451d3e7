package store

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// share saves memory by pointing a decoded object's fields at equal values already in
// the state. a must be complete and not yet stored.
func (s *Snapshot) share(old Object, a decoded) {
	switch new := a.object.(type) {
	case *api.Task:
		prev, _ := old.(*api.Task)
		service, _ := s.Services.Get(new.ServiceId)
		if a.spec != nil {
			new.Spec = a.spec.resolve(prev.GetSpec(), service.GetSpec().GetTask(), service.GetPreviousSpec().GetTask())
		}
		if a.service != nil {
			new.ServiceAnnotations = a.service.resolve(prev.GetServiceAnnotations(), service.GetSpec().GetAnnotations())
		}
		new.Annotations = dedupAnnotations(new.Annotations, prev.GetAnnotations())
		new.Endpoint = dedup(new.Endpoint, prev.GetEndpoint())
		new.SpecVersion = dedupVersion(new.SpecVersion, prev.GetSpecVersion(), service.GetSpecVersion())
		if prev != nil {
			new.Id = prev.Id
		}
		if service != nil {
			new.ServiceId = service.Id
		}
		if node, ok := s.Nodes.Get(new.NodeId); ok {
			new.NodeId = node.Id
		}
	case *api.Service:
		prev, _ := old.(*api.Service)
		new.Spec = dedup(new.Spec, prev.GetSpec())
		new.PreviousSpec = dedup(new.PreviousSpec, prev.GetPreviousSpec(), prev.GetSpec())
	case *api.Node:
		prev, _ := old.(*api.Node)
		new.Spec = dedup(new.Spec, prev.GetSpec())
		new.Description = dedup(new.Description, prev.GetDescription())
	}
}

// dedup returns the first candidate that equals m, or else m.
func dedup[M sharable](m M, candidates ...M) M {
	var none M
	if m == none {
		return m
	}
	for _, c := range candidates {
		if c != none && proto.Equal(m, c) {
			return c
		}
	}
	return m
}

// dedupAnnotations is dedup with a shortcut for annotations that have only a name.
func dedupAnnotations(m, prev *api.Annotations) *api.Annotations {
	nameOnly := func(a *api.Annotations) bool {
		return a != nil && len(a.Labels) == 0 && len(a.Indices) == 0 && len(a.ProtoReflect().GetUnknown()) == 0
	}
	if nameOnly(m) && nameOnly(prev) {
		if m.Name == prev.Name {
			return prev
		}
		return m
	}
	return dedup(m, prev)
}

// dedupVersion is dedup for versions.
func dedupVersion(m *api.Version, candidates ...*api.Version) *api.Version {
	for _, c := range candidates {
		if m != nil && c != nil && m.Index == c.Index && len(m.ProtoReflect().GetUnknown()) == 0 && len(c.ProtoReflect().GetUnknown()) == 0 {
			return c
		}
	}
	return m
}
