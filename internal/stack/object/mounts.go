package object

import (
	"slices"

	"skep/api"
)

// MountsOf returns the mounts of a container.
func MountsOf(spec *api.TaskSpec) []*api.Mount { return spec.GetContainer().GetMounts() }

// MountsSource reports whether one of the mounts has a volume or path as its source.
func MountsSource(mounts []*api.Mount, source string) bool {
	return slices.ContainsFunc(mounts, func(m *api.Mount) bool { return m.Source == source })
}
