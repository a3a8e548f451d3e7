package imagevolume

import (
	"slices"

	"skep/api"
	"skep/internal/state"
)

// CarriedLabel is in the volume options of a named volume that has taken over the files of another one. Those have been
// moved, so a rollback keeps the named volume in its place. The value is the name of the other volume if that was an image
// volume with data, and otherwise "true".
const CarriedLabel = state.Prefix + "carried"

// IsCarried reports whether m has CarriedLabel.
func IsCarried(m *api.Mount) bool { return CarriedFrom(m) != "" }

// MarkCarried gives m CarriedLabel.
func MarkCarried(m *api.Mount) { MarkCarriedFrom(m, "true") }

// CarriedFrom returns the value of CarriedLabel, or "".
func CarriedFrom(m *api.Mount) string { return m.GetVolumeOptions().GetLabels()[CarriedLabel] }

// MarkCarriedFrom gives m CarriedLabel with a value.
func MarkCarriedFrom(m *api.Mount, volume string) {
	if m.VolumeOptions == nil {
		m.VolumeOptions = &api.Mount_VolumeOptions{}
	}
	if m.VolumeOptions.Labels == nil {
		m.VolumeOptions.Labels = map[string]string{}
	}
	m.VolumeOptions.Labels[CarriedLabel] = volume
}

// ReplaceEmptied gives spec the mount m in place of the image volume whose files m has got, and reports whether spec had that
// volume. It removes the other mounts of the named volume: that was empty while spec had it at another path.
func ReplaceEmptied(spec *api.ServiceSpec, m *api.Mount) bool {
	c := spec.GetTask().GetContainer()
	i := indexAt(c, m.Target)
	if !IsCarried(m) || i < 0 {
		return false
	}
	if _, mountsIt := SlotOf(c.Mounts[i], CarriedFrom(m)); !mountsIt {
		return false
	}
	c.Mounts = slices.DeleteFunc(c.Mounts, func(other *api.Mount) bool { return other.Source == m.Source })
	Set(spec, m)
	return true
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
