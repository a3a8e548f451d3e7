package localengine

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/internal/volumes/unnamed"
)

// NameOf returns a container's own name. The others are those of links, such as "/web/db".
func NameOf(c container.Summary) string {
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}

// MayWrite reports whether c runs, or will go on by itself after a pause or a restart.
func MayWrite(c container.Summary) bool {
	return c.State != container.StateExited && c.State != container.StateCreated && c.State != container.StateDead
}

// IsOnAny reports whether c is connected to one of the networks.
func IsOnAny(c container.Summary, networks []network.Summary) bool {
	if c.NetworkSettings == nil {
		return false
	}
	return slices.ContainsFunc(networks, func(n network.Summary) bool { return c.NetworkSettings.Networks[n.Name] != nil })
}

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
				Source: m.Name, Target: m.Destination, Anonymous: unnamed.IsAnonymousName(m.Name),
			})
		case IsHostPath(m):
			writable = append(writable, &skep.WritableMount{Source: m.Source, Target: m.Destination})
		}
	}
	slices.SortFunc(writable, func(a, b *skep.WritableMount) int { return strings.Compare(a.Target, b.Target) })
	return writable
}
