package claims

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/internal/data/imagevolume"
	"skep/store"
)

// IsReplacedImageVolume reports whether a service has stopped using the given image volume: the service mounts a newer
// volume instead, or the volume is provisional and no longer mounted. The claims stay until the volume is deleted,
// because a rollback mounts the volume again.
func IsReplacedImageVolume(s *store.Snapshot, volume string) bool {
	svc, mount, _ := userOfImageVolume(s, volume)
	if imagevolume.IsProvisional(volume) {
		return svc != nil && mount == nil
	}
	return slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
		return imagevolume.Is(store.NameOf(svc), m) && imagevolume.Replaces(m, volume)
	})
}

// LossOfReplaced says what deleting such a volume may lose.
func LossOfReplaced(volume string) string {
	return fmt.Sprintf("volume %s has what its service wrote before it got a new volume, which may be in no backup", volume)
}
