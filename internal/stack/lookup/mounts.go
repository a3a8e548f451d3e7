package lookup

import (
	"path"
	"slices"
	"strings"

	"skep/api"
)

// MountsOf returns the mounts of a container.
func MountsOf(spec *api.TaskSpec) []*api.Mount { return spec.GetContainer().GetMounts() }

// MountsSource reports whether one of the mounts has a volume or path as its source.
func MountsSource(mounts []*api.Mount, source string) bool {
	return slices.ContainsFunc(mounts, func(m *api.Mount) bool { return m.Source == source })
}

// ConfigsOver returns the configs of a container that lie directly over the mount m, as paths relative to it.
func ConfigsOver(spec *api.TaskSpec, m *api.Mount) []string {
	var names []string
	for _, c := range spec.GetContainer().GetConfigs() {
		name, inside := below(c.GetFile().GetName(), m.GetTarget())
		between := func(other *api.Mount) bool {
			_, inner := below(other.Target, m.GetTarget())
			_, contains := below(c.GetFile().GetName(), other.Target)
			return inner && contains
		}
		if inside && !slices.ContainsFunc(MountsOf(spec), between) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func below(name, dir string) (relative string, ok bool) {
	return strings.CutPrefix(path.Clean(name), path.Clean(dir)+"/")
}
