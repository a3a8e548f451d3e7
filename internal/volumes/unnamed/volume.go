package unnamed

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/model"
)

// slotTemplate gives each replica its own volume.
const slotTemplate = "{{.Task.Slot}}"

// maxKey leaves room for a service's name in that of a volume, which must be a valid name of a directory.
const maxKey = 120

var notInKey = regexp.MustCompile(`[^a-zA-Z0-9_/-]+`)

// keyOf turns a clean absolute path into a part of a name that no other path has.
func keyOf(target string) string {
	plain := fmt.Sprintf("%.*s", maxKey, notInKey.ReplaceAllString(target, "-"))
	key := strings.ReplaceAll(strings.TrimPrefix(plain, "/"), "/", ".")
	if plain != target {
		key += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(target)))
	}
	return key
}

// Source returns the name of the image volume for a path of a service, as a template. The first replica of shop_db
// gets shop_db.1.var.lib.mysql for /var/lib/mysql.
func Source(service, target string) string {
	return service + "." + slotTemplate + "." + keyOf(path.Clean(target))
}

// Volume returns the mount of the image volume for a path of a stack's service.
func Volume(spec *api.ServiceSpec, target string) *api.Mount {
	labels := map[string]string{model.StackLabel: spec.GetAnnotations().GetLabels()[model.StackLabel]}
	return &api.Mount{
		Type: api.Mount_VOLUME, Source: Source(spec.GetAnnotations().GetName(), target), Target: target,
		VolumeOptions: &api.Mount_VolumeOptions{Labels: labels},
	}
}

// IsVolume reports whether m is an image volume of a service.
func IsVolume(service string, m *api.Mount) bool {
	return m.GetType() == api.Mount_VOLUME && m.GetSource() == Source(service, m.GetTarget())
}

// IsClaim reports whether c is a claim to an image volume.
func IsClaim(c *skep.VolumeClaim) bool {
	return strings.HasPrefix(c.GetSource(), fmt.Sprintf("%s.%d.", c.GetService(), c.GetSlot()))
}

// Matches reports whether m gives the slot of c the volume of c.
func Matches(c *skep.VolumeClaim, m *api.Mount) bool {
	return SourceInSlot(m, c.GetSlot()) == c.GetSource()
}

// SourceInSlot returns the source of m for one replica. Other templates stay as they are.
func SourceInSlot(m *api.Mount, slot uint64) string {
	return strings.ReplaceAll(m.GetSource(), slotTemplate, fmt.Sprint(slot))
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

// IsAnonymous reports whether m asks for an anonymous volume.
func IsAnonymous(m *api.Mount) bool { return m.GetType() == api.Mount_VOLUME && m.GetSource() == "" }

// MountAt returns the mount of a task at a path, or nil.
func MountAt(task *api.TaskSpec, target string) *api.Mount {
	for _, m := range task.GetContainer().GetMounts() {
		if path.Clean(m.GetTarget()) == path.Clean(target) {
			return m
		}
	}
	return nil
}

// Temporary reports whether a path is one in which no program expects its files to last.
func Temporary(dir string) bool {
	return claims.SystemPath(dir) || slices.Contains([]string{"/tmp", "/var/tmp"}, path.Clean(dir))
}
