package volumedefs

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Overlap reports whether the mount m of one service and the mount o of another can have files in common: they can be
// the same volume, or folders of which one contains the other.
func Overlap(s *store.Snapshot, spec *api.ServiceSpec, m *api.Mount, other *api.ServiceSpec, o *api.Mount) bool {
	if Named(m) && Named(o) {
		return AnyOverlap(Names(s, spec, m), Names(s, other, o)...)
	}
	if m.GetType() != api.Mount_BIND || o.GetType() != api.Mount_BIND {
		return false
	}
	others := Names(s, other, o)
	return slices.ContainsFunc(Names(s, spec, m), func(folder string) bool {
		return slices.ContainsFunc(others, func(otherFolder string) bool { return nested(folder, otherFolder) })
	})
}

// nested reports whether one of two paths, which may have wildcards, can be the other or lie below it.
func nested(a, b string) bool {
	first, second := elements(a), elements(b)
	shared := min(len(first), len(second))
	return slices.EqualFunc(first[:shared], second[:shared], overlap)
}

func elements(file string) []string {
	return strings.FieldsFunc(path.Clean(file), func(r rune) bool { return r == '/' })
}

// RunningSpecs returns shallow copies of a service's spec: as it is, and with each older task spec that
// may still run.
func RunningSpecs(s *store.Snapshot, service *api.Service) []*api.ServiceSpec {
	specs := []*api.ServiceSpec{model.Shallow(service.GetSpec())}
	for t := range s.TasksOf(service.GetId()) {
		listed := slices.ContainsFunc(specs, func(spec *api.ServiceSpec) bool { return spec.GetTask() == t.GetSpec() })
		if !listed && !model.Terminal(t.GetStatus().GetState()) {
			spec := model.Shallow(service.GetSpec())
			spec.Task = t.GetSpec()
			specs = append(specs, spec)
		}
	}
	return specs
}

// PossibleSpecs returns the [RunningSpecs] of a service, and the spec to which its update may still roll back.
func PossibleSpecs(s *store.Snapshot, service *api.Service) []*api.ServiceSpec {
	specs := RunningSpecs(s, service)
	if previous := service.GetPreviousSpec(); previous != nil && service.GetUpdateStatus().GetState() != api.UpdateStatus_COMPLETED {
		specs = append(specs, previous)
	}
	return specs
}

// RemovedSpecs returns the specs of the tasks that may still run although their service was removed.
func RemovedSpecs(s *store.Snapshot) []*api.ServiceSpec {
	var specs []*api.ServiceSpec
	for t := range s.Tasks.All() {
		_, exists := s.Services.Get(t.GetServiceId())
		if !exists && t.GetServiceId() != "" && !model.Terminal(t.GetStatus().GetState()) {
			specs = append(specs, &api.ServiceSpec{Annotations: t.GetServiceAnnotations(), Task: t.GetSpec()})
		}
	}
	return specs
}
