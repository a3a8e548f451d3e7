package claims

import (
	"slices"

	"skep/api/skep"
	"skep/store"
)

// Needless deletes one claim or record of a system path, which releases up to 0.5.0 have made. A removed service
// keeps its own until it returns, because it may list the path.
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
