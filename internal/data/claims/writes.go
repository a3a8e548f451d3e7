package claims

import (
	"maps"
	"slices"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// Writes are the changes to claims and records that an event calls for. Only this package computes them.
type Writes struct {
	put []*skep.VolumeClaim
	// remove has the claims and records to delete before put is written. Some of them might not exist in the store.
	remove []*skep.VolumeClaim
	// releases holds the stamps that each node is to write, by node ID. Only [Writes.Apply] stores them.
	releases map[string][]*skep.VolumeStamp
}

// Claims returns the claims and records that are created or replaced. The caller must not modify them.
func (w Writes) Claims() []*skep.VolumeClaim { return w.put }

// Planner receives the writes of a control loop. A loop.Plan is one.
type Planner interface {
	collection.Writer
	Delete(store.Object)
}

// Plan adds the writes to the plan of a control loop, which reads s.
func (w Writes) Plan(s *store.Snapshot, out Planner) {
	for _, c := range w.remove {
		if r, exists := s.Resources.Get(state.VolumeClaimID(c)); exists {
			out.Delete(r)
		}
	}
	for _, c := range w.put {
		_ = collection.VolumeClaims().Plan(s, out, c) // it fails if a template produced a name that no engine accepts
	}
}

// Apply makes the writes in a transaction.
func (w Writes) Apply(tx *store.Tx) error {
	for _, c := range w.remove {
		if _, err := collection.VolumeClaims().Remove(tx, state.VolumeClaimID(c)); err != nil {
			return err
		}
	}
	for _, c := range w.put {
		if err := collection.VolumeClaims().Put(tx, c); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(w.releases)) {
		add := func(i *skep.NodeInventory) { i.Releases = withReleases(i.Releases, w.releases[id]) }
		if err := editInventory(tx, id, add); err != nil {
			return err
		}
	}
	return nil
}

// withReleases appends to the stamps of released claims that a node has yet to write. It keeps only the latest 1000,
// because the list would grow forever on a node that cannot write its marks.
func withReleases(pending, added []*skep.VolumeStamp) []*skep.VolumeStamp {
	const limit = 1000
	all := slices.Concat(pending, added)
	return all[max(0, len(all)-limit):]
}
