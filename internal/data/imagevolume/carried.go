package imagevolume

import (
	"skep/api"
	"skep/internal/state"
)

// CarriedLabel is in the volume options of a named volume that has taken over the files of an anonymous or provisional one.
// Those have been moved, so a rollback keeps the named volume in its place.
const CarriedLabel = state.Prefix + "carried"

// IsCarried reports whether m has CarriedLabel.
func IsCarried(m *api.Mount) bool { return m.GetVolumeOptions().GetLabels()[CarriedLabel] != "" }

// MarkCarried gives m CarriedLabel.
func MarkCarried(m *api.Mount) {
	if m.VolumeOptions == nil {
		m.VolumeOptions = &api.Mount_VolumeOptions{}
	}
	if m.VolumeOptions.Labels == nil {
		m.VolumeOptions.Labels = map[string]string{}
	}
	m.VolumeOptions.Labels[CarriedLabel] = "true"
}

// canBeCarried reports whether spec has, at a path, no mount or a volume whose files a deploy would carry over.
func canBeCarried(spec *api.ServiceSpec, target string) bool {
	c := spec.GetTask().GetContainer()
	if i := indexAt(c, target); i >= 0 && IsProvisional(c.Mounts[i].Source) {
		return true
	}
	return Fits(spec, target)
}

// OutlastsRollback reports whether the mount m of a service has the data that the earlier spec to lacks at that path.
func OutlastsRollback(service string, m *api.Mount, to *api.ServiceSpec) bool {
	if IsCarried(m) {
		return canBeCarried(to, m.Target)
	}
	return MayHaveData(service, m) && Fits(to, m.Target)
}
