package movenode

import (
	"skep/internal/data/inventory/volumerecord"
	"skep/internal/engine/localengine"
	"skep/internal/sys/vfs"
)

// EnsureVolumeID returns the ID of the engine's volume at mountpoint, and gives it one if it has none.
func EnsureVolumeID(e *localengine.Engine, mountpoint string) string {
	e.Stamping.Lock()
	defer e.Stamping.Unlock()
	return volumerecord.EnsureID(vfs.OS(), mountpoint)
}
