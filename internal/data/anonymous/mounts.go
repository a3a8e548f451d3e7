package anonymous

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/model"
)

// IsClaim reports whether c is a claim to an image volume.
func IsClaim(c *skep.VolumeClaim) bool {
	return imagevolume.IsProvisional(c.GetSource()) || strings.HasPrefix(c.GetSource(), fmt.Sprintf("%s.%d.", c.GetService(), c.GetSlot()))
}

// Matches reports whether m gives the slot of c the volume of c.
func Matches(c *skep.VolumeClaim, m *api.Mount) bool {
	return SourceInSlot(m, c.GetSlot()) == c.GetSource()
}

// SourceInSlot returns the source of m for one replica. Other templates stay as they are.
func SourceInSlot(m *api.Mount, slot uint64) string {
	return strings.ReplaceAll(m.GetSource(), imagevolume.SlotTemplate, fmt.Sprint(slot))
}

// ClaimedMount returns the mount of a service to which c is a claim, or nil.
func ClaimedMount(spec *api.ServiceSpec, c *skep.VolumeClaim) *api.Mount {
	if c.GetService() != spec.GetAnnotations().GetName() {
		return nil
	}
	for _, m := range spec.GetTask().GetContainer().GetMounts() {
		if Matches(c, m) {
			return m
		}
	}
	return nil
}

// IsMount reports whether m asks for an anonymous volume.
func IsMount(m *api.Mount) bool { return m.GetType() == api.Mount_VOLUME && m.GetSource() == "" }

// MountAt returns the mount of a task at a path, or nil.
func MountAt(task *api.TaskSpec, target string) *api.Mount {
	for _, m := range task.GetContainer().GetMounts() {
		if path.Clean(m.GetTarget()) == path.Clean(target) {
			return m
		}
	}
	return nil
}

// Paths returns the sorted paths of spec at which an engine would create an anonymous volume that can be written. image
// may be nil.
func Paths(spec *api.ServiceSpec, image *skep.ImageVolumes) []string {
	paths := slices.Clone(image.GetPaths())
	for _, m := range spec.GetTask().GetContainer().GetMounts() {
		paths = append(paths, path.Clean(m.GetTarget()))
	}
	paths = slices.DeleteFunc(paths, func(p string) bool { return !imagevolume.Fits(spec, p) || strings.Contains(p, "{{") })
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Overlaps reports whether an update or a rollback of spec starts a task before it stops the old one.
func Overlaps(spec *api.ServiceSpec) bool {
	return spec.GetUpdate().GetOrder() == api.UpdateConfig_START_FIRST || spec.GetRollback().GetOrder() == api.UpdateConfig_START_FIRST
}

// PrefersImageFiles reports whether each task of spec starts with the files that a pulled image has at a path, instead of
// getting a volume for data there. CI may have built that image, and a lasting volume would hide its next code.
func PrefersImageFiles(spec *api.ServiceSpec) bool { return model.Job(spec) || Overlaps(spec) }

// SameImage reports whether two tasks name the same image.
func SameImage(a, b *api.TaskSpec) bool {
	return a.GetContainer().GetImage() == b.GetContainer().GetImage()
}
