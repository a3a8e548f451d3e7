package claims

import (
	"fmt"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/imagevolume"
	"skep/store"
)

// IsReplacedImageVolume reports whether a service has stopped using the given image volume: the service mounts a newer
// volume instead, or a named one that has got its files, or the volume is provisional and no longer mounted. Unless its
// files were moved, the claims stay until the volume is deleted, because a rollback mounts the volume again.
func IsReplacedImageVolume(s *store.Snapshot, volume string) bool {
	svc, mount, _ := userOfImageVolume(s, volume)
	if imagevolume.IsProvisional(volume) {
		return svc != nil && mount == nil
	}
	return isCarriedAway(s, volume) || slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
		return imagevolume.Is(store.NameOf(svc), m) && imagevolume.Replaces(m, volume)
	})
}

// isCarriedAway reports whether the service of an image volume mounts a named volume that has got its files.
func isCarriedAway(s *store.Snapshot, volume string) bool {
	svc, mount, _ := userOfImageVolume(s, volume)
	hasItsFiles := func(m *api.Mount) bool { return imagevolume.CarriedFrom(m) == volume }
	return mount == nil && slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), hasItsFiles)
}

// emptiedImageVolumes returns the claims to the image volumes on n whose files a deploy has moved to a named volume. Such
// a volume has no directory, so its node reports it as unreadable.
func (x *Index) emptiedImageVolumes(s *store.Snapshot, n *api.Node) (emptied []*skep.VolumeClaim) {
	for _, c := range x.all() {
		if c.NodeId != n.GetId() || !isCarriedAway(s, c.Volume) {
			continue
		}
		if x.Volume(c.NodeId, c.Volume).GetUnreadable() || x.Gone(x.CopyOf(s, c)) {
			emptied = append(emptied, c)
		}
	}
	return emptied
}

// LossOfReplaced says what deleting such a volume may lose.
func LossOfReplaced(volume string) string {
	return fmt.Sprintf("volume %s has what its service wrote before it got a new volume, which may be in no backup", volume)
}
