package readiness

import (
	"slices"

	"skep/api"
	"skep/internal/health/site"
	"skep/internal/volumes/claims"
	"skep/store"
)

// DataMounts returns the volumes and folders to which a task can write.
func DataMounts(spec *api.TaskSpec) []*api.Mount {
	return slices.DeleteFunc(slices.Clone(spec.GetContainer().GetMounts()), func(m *api.Mount) bool {
		return !claims.WritesData(nil, m)
	})
}

func hasData(t *api.Task) bool { return len(DataMounts(t.GetSpec())) > 0 }

// isApplication reports whether t has a site, or shares data with one, as PHP-FPM and queue workers do.
func isApplication(s *store.Snapshot, t *api.Task) bool {
	data := DataMounts(t.GetSpec())
	for svc := range s.Services.All() {
		shared := func(m *api.Mount) bool { return Mounts(svc.Spec, m) }
		if (svc.Id == t.GetServiceId() || slices.ContainsFunc(data, shared)) && len(site.Hosts(svc.Spec)) > 0 {
			return true
		}
	}
	return false
}

// Mounts reports whether a spec mounts the same volume or folder as m.
func Mounts(spec *api.ServiceSpec, m *api.Mount) bool {
	return m.Source != "" && slices.ContainsFunc(spec.GetTask().GetContainer().GetMounts(), func(own *api.Mount) bool {
		return own.Type == m.Type && own.Source == m.Source
	})
}
