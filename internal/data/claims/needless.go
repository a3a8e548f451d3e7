package claims

import (
	"slices"

	"skep/api/skep"
	"skep/store"
)

// Needless returns the deletion of one claim or record of a system path, which Skep created up to version 0.5.0. The
// claims of a removed service are skipped, because the service may return and list the path for backups.
func (x *Index) Needless(s *store.Snapshot) (_ Writes, found bool) {
	var needless []*skep.VolumeClaim
	for _, bySource := range []map[string]map[string]*skep.VolumeClaim{x.bySource, x.leftBySource} {
		for source, byID := range bySource {
			if !isBind(source) {
				continue
			}
			for _, c := range byID {
				if svc, exists := s.Services.Named(c.Service); exists && !KindOf(svc, MountOf(svc, c)).IsData() {
					needless = append(needless, c)
				}
			}
		}
	}
	if len(needless) == 0 {
		return Writes{}, false
	}
	return Writes{remove: []*skep.VolumeClaim{slices.MinFunc(needless, compareClaims)}}, true
}
