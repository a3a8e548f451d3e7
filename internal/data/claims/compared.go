package claims

import (
	"cmp"
	"slices"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// A restored swarm has forgotten the moves and restores since its state was saved. The marks usually identify the
// current copy, but the node with that copy may be silent or lost, and jobs write no marks. Then the only evidence of a
// newer copy is a later snapshot from another node in the backup repository.

// Uncompared reports whether the backup repository may have snapshots of a newer copy of the data of c. Backups must
// skip c until [Index.Compared] has checked those snapshots.
func Uncompared(c *skep.VolumeClaim) bool { return c.GetLastKnown() != nil }

// swarmWasRestored reports whether the swarm has been restored since it began to make backups.
func swarmWasRestored(s *store.Snapshot) bool {
	plan, _ := collection.BackupPlans().Get(s, state.BackupPlanKind)
	return len(plan.GetForgotten()) > 0
}

// lastKnown returns where the data of c is known to have been current.
func lastKnown(c *skep.VolumeClaim) *skep.DataSighting {
	return cmp.Or(c.LastKnown, &skep.DataSighting{Hostname: c.Hostname, Generation: generation(c)})
}

// Compared returns the writes that end the [Uncompared] state of the claims, given the snapshots in the repository.
//
// For example, a database moved from node A to B and was backed up there, and the swarm was then restored to a state
// from before the move. A's old copy gets a new identity. Otherwise its snapshots would push out B's, and become the
// default restore. One call returns about maxWrites writes at most, and the next call continues.
func (x *Index) Compared(s *store.Snapshot, snapshots []*skep.BackupSnapshot) Writes {
	var w Writes
	for _, d := range x.Data(s) {
		if len(w.put) >= maxWrites {
			break
		}
		earlier := d.wentOnElsewhere(snapshots)
		for _, c := range d.Copies {
			if !earlier && !Uncompared(c.Claim) {
				continue
			}
			next := edited(x.current(c.Claim))
			next.LastKnown = nil
			switch first := d.Copies[0].Claim; {
			case earlier:
				next.DataId = hashedID(d.ID, first.VolumeId, first.Hostname)
			case d.ID != DataID(first): // the identity that the claim names was not compared, so it must not return
				next.DataId = d.ID
			}
			w.put = append(w.put, next)
		}
	}
	return w
}

func (d *Data) wentOnElsewhere(snapshots []*skep.BackupSnapshot) bool {
	// If several slots share the volume, use the sighting with the highest generation.
	var known *skep.DataSighting
	for _, c := range d.Copies {
		switch sighting := c.Claim.LastKnown; {
		case DataID(c.Claim) != d.ID:
		case sighting == nil:
			return false // it has been compared or restored since
		case known == nil || sighting.Generation > known.Generation:
			known = sighting
		}
	}
	return known != nil && slices.ContainsFunc(snapshots, func(snapshot *skep.BackupSnapshot) bool {
		later := uint64(snapshot.Time.AsTime().UnixNano()) > known.Generation
		return snapshot.DataId == d.ID && snapshot.Hostname != known.Hostname && later
	})
}
