package hostfolders

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"skep/api/skep"
	"skep/internal/data/anonymous"
	"skep/internal/data/claims"
)

// IsHostPath reports whether m binds a file or a folder of the machine.
func IsHostPath(m container.MountPoint) bool {
	return m.Type == mount.TypeBind && claims.KindOf(nil, claims.Bind(m.Source)).IsHostPath()
}

// WritableMounts returns the volumes and host paths to which a container can write. It sorts them, because an engine
// lists the mounts in another order each time.
func WritableMounts(mounts []container.MountPoint) []*skep.WritableMount {
	var writable []*skep.WritableMount
	for _, m := range mounts {
		switch {
		case !m.RW:
		case m.Type == mount.TypeVolume:
			writable = append(writable, &skep.WritableMount{
				Source: m.Name, Target: m.Destination, Anonymous: anonymous.IsVolumeName(m.Name),
			})
		case IsHostPath(m):
			writable = append(writable, &skep.WritableMount{Source: m.Source, Target: m.Destination})
		}
	}
	slices.SortFunc(writable, func(a, b *skep.WritableMount) int { return strings.Compare(a.Target, b.Target) })
	return writable
}
