package claims

import (
	"cmp"
	"slices"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// A restored swarm has forgotten the moves and restores since its backup. The marks usually lead it to the current
// copy, but not if that node is silent or lost, and a job leaves none. Only the repository then shows that the data
// went on elsewhere.

// Uncompared reports whether the data of c may be an earlier copy of what the repository has under its identity. It
// must not be saved before [Index.Compared] has seen the snapshots.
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

// Compared gives an identity of its own to each volume whose data another node has saved since it was last known to be
// current. Its snapshots would otherwise push out the later ones, and become the default restore. If there are
// many, the next call continues.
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
	// Of the slots that share a volume, the one that came to it last knows the most.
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
