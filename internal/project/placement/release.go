package placement

import (
	"slices"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store"
	"skep/store/collection"
)

// Release deletes claims, and records that their services need not wait for those machines. The lack of a claim would
// not show that, because a service that has just got its first volume has none either.
func Release(tx *store.Tx, released []*skep.VolumeClaim) error {
	w := New(tx.Snapshot, claims.NewIndex(tx.Snapshot))
	var changed []record
	for _, stored := range collection.ProjectMachines().All(w.s) {
		if r := (record{stored}); w.noteReleases(r, released) {
			changed = append(changed, r)
		}
	}
	if err := w.claims.Released(w.s, released).Apply(tx); err != nil {
		return err
	}
	for _, r := range changed {
		if err := collection.ProjectMachines().Put(tx, r.ProjectMachines); err != nil {
			return err
		}
	}
	return nil
}

// noteReleases marks the services of r that lose a claim on their own machine, and reports whether r has changed.
func (w Swarm) noteReleases(r record, released []*skep.VolumeClaim) (changed bool) {
	for _, c := range released {
		m, planned := r.find(c.Service)
		if m == nil || planned || slices.Contains(m.ReleasedServices, c.Service) {
			continue
		}
		if w.nodeOf(m).GetId() == w.claims.CopyOf(w.s, c).NodeID() {
			m.ReleasedServices, changed = insertSorted(m.ReleasedServices, c.Service), true
		}
	}
	return changed
}
