package stack

import (
	"slices"

	"skep/api"
)

// mountsOf returns the mounts of a container.
func mountsOf(spec *api.TaskSpec) []*api.Mount { return spec.GetContainer().GetMounts() }

// mountsSource reports whether one of the mounts has a volume or path as its source.
func mountsSource(mounts []*api.Mount, source string) bool {
	return slices.ContainsFunc(mounts, func(m *api.Mount) bool { return m.Source == source })
}
