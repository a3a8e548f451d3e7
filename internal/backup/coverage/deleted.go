package coverage

import (
	"slices"

	"skep/api/skep"
	"skep/internal/volumes/claims"
	"skep/store"
)

// OfRemovedServices returns the last backups of data that runs no longer save, because its services were removed.
// listed is the [Status] of all other data.
func OfRemovedServices(s *store.Snapshot, listed []*skep.DataBackup) (found []*skep.DataBackup) {
	for _, c := range claims.List(s) {
		_, exists := s.Services.Named(c.Service)
		if exists || slices.ContainsFunc(slices.Concat(listed, found), func(b *skep.DataBackup) bool { return b.Name == c.Volume }) {
			continue
		}
		id := claims.DataID(c)
		if b := slices.MaxFunc([]*skep.DataBackup{Result(s, id), Result(s, OutputID(id))}, BySavedAt); b.SavedAt != nil {
			found = append(found, &skep.DataBackup{
				Id: b.Id, SavedAt: b.SavedAt, Method: b.Method, SizeBytes: b.SizeBytes,
				Name: c.Volume, NodeId: c.NodeId, Hostname: c.Hostname, Services: []string{c.Service},
				Exempt: "its service was removed; its earlier backups can be restored",
			})
		}
	}
	return found
}
