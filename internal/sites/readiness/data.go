package readiness

import (
	"slices"

	"skep/api"
	"skep/internal/data/claims"
)

// DataMounts returns the volumes and folders to which a task can write.
func DataMounts(spec *api.TaskSpec) []*api.Mount {
	return slices.DeleteFunc(slices.Clone(spec.GetContainer().GetMounts()), func(m *api.Mount) bool {
		return !claims.WritesData(nil, m)
	})
}

func hasData(t *api.Task) bool { return claims.CanWriteData(nil, t.GetSpec()) }

// Mounts reports whether a spec mounts the same volume or folder as m.
func Mounts(spec *api.ServiceSpec, m *api.Mount) bool {
	return m.Source != "" && slices.ContainsFunc(spec.GetTask().GetContainer().GetMounts(), func(own *api.Mount) bool {
		return own.Type == m.Type && own.Source == m.Source
	})
}
