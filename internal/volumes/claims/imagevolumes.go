package claims

import (
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/volumes/imagevolume"
	"skep/store"
)

// IsReplacedImageVolume reports whether the service of an image volume has a later one in its place. The claims to such a
// copy stay until it is deleted, because a rollback returns to it.
func IsReplacedImageVolume(s *store.Snapshot, volume string) bool {
	service, _, _ := strings.Cut(volume, ".")
	svc, _ := s.Services.Named(service)
	return slices.ContainsFunc(svc.GetSpec().GetTask().GetContainer().GetMounts(), func(m *api.Mount) bool {
		return imagevolume.Is(service, m) && imagevolume.Replaces(m, volume)
	})
}

// LossOfReplaced says what deleting such a volume may lose.
func LossOfReplaced(volume string) string {
	return fmt.Sprintf("volume %s has what its service wrote before it got a new volume, which may be in no backup", volume)
}
