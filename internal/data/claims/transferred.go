package claims

import (
	"path"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// This file has the events in which a move or a restore brings data to a node.

// Moved returns the writes that reassign claims to n, to which the move m has copied their data. Each old copy gets a
// record, unless the data is on a network share. If m lacks the ID of a new volume, the next report adds the ID to the
// claim.
func (x *Index) Moved(s *store.Snapshot, m *skep.VolumeMove, moved []*skep.VolumeClaim, n *api.Node, now time.Time) Writes {
	var w Writes
	for _, record := range x.records() {
		overwritten := slices.ContainsFunc(moved, func(c *skep.VolumeClaim) bool { return c.Volume == record.Volume })
		if c := x.CopyOf(s, record); overwritten && c.State.Superseded() && c.Node == n {
			w.remove = append(w.remove, record)
		}
	}
	data := x.Data(s)
	for _, c := range moved {
		next := x.movedTo(s, c, n, now)
		next.Seen, next.VolumeId = !isBind(c.Source), m.VolumeIds[c.Volume]
		next.DataId, next.LastKnown = identityAmong(data, c), c.LastKnown
		w.put = append(w.put, next)
		if !slices.Contains(m.SharedPaths, path.Clean(c.Volume)) {
			outdated := leftOn(c, next)
			outdated.Copied = true
			w.put = append(w.put, outdated)
		}
	}
	return w
}

// Restored moves claims to n, where d has just been restored. volumeID is the ID of the volume that has received it.
// If it is empty, the claims get their ID from the next report.
func (x *Index) Restored(
	s *store.Snapshot, restored []*skep.VolumeClaim, d *skep.NodeData, n *api.Node, volumeID string, now time.Time,
) Writes {
	var w Writes
	dataID := d.Snapshot.GetDataId()
	for _, record := range x.records() {
		if record.Volume != d.Name {
			continue
		}
		c := x.CopyOf(s, record)
		sameData := DataID(record) == dataID
		switch {
		case sameData && c.State.Abandoned() && x.staysAway(record, restored):
		case c.Node == n: // the restore has replaced that copy
			w.remove = append(w.remove, record)
		case sameData && c.State == Lost:
			w.remove = append(w.remove, record)
		case sameData && !coversMovedCopy(d.Snapshot, c):
			superseded := edited(record)
			superseded.Copied, superseded.Restored = false, true
			superseded.MovedToNodeId, superseded.MovedToHostname = n.GetId(), state.NodeName(n)
			w.put = append(w.put, superseded)
		}
	}
	for _, claim := range restored {
		next := x.movedTo(s, claim, n, now)
		next.DataId, next.VolumeId = dataID, volumeID
		next.Seen = d.Path == "" // no report shows a folder
		w.put = append(w.put, next)

		before := x.CopyOf(s, claim)
		copyRemains := before.Node != nil && before.Node != n && !before.State.Contradicted()
		if copyRemains {
			superseded := leftOn(claim, next)
			superseded.Restored = true
			w.put = append(w.put, superseded)
		}
	}
	return w
}

// staysAway reports whether a restore covers other replicas of the record's service, but not the record's own slot,
// which still has a claim. The record of that slot's abandoned copy must then stay.
func (x *Index) staysAway(record *skep.VolumeClaim, restored []*skep.VolumeClaim) bool {
	sameService := func(c *skep.VolumeClaim) bool { return c.Service == record.Service }
	sameSlot := func(c *skep.VolumeClaim) bool { return sameService(c) && c.Slot == record.Slot }
	return x.current(record) != nil && slices.ContainsFunc(restored, sameService) && !slices.ContainsFunc(restored, sameSlot)
}

// coversMovedCopy reports whether a snapshot has all writes of c: a move has superseded c, and the snapshot was made
// afterwards on another node.
func coversMovedCopy(snapshot *skep.BackupSnapshot, c Copy) bool {
	madeElsewhere := snapshot.GetHostname() != c.Claim.Hostname
	return c.State == SupersededByMove && madeElsewhere && snapshot.GetTime().AsTime().After(c.Claim.Since.AsTime())
}

// LaterCopy returns a copy that a move has left, and that has writes which a snapshot of the same data lacks.
func (x *Index) LaterCopy(s *store.Snapshot, snapshot *skep.BackupSnapshot) (_ Copy, found bool) {
	for _, record := range x.records() {
		c := x.CopyOf(s, record)
		sameData := c.State == SupersededByMove && DataID(record) == snapshot.GetDataId()
		if sameData && !coversMovedCopy(snapshot, c) && !x.Gone(c) {
			return c, true
		}
	}
	return Copy{}, false
}

// NodesRemoved deletes the records of the copies that moves have left on nodes that are no longer in the swarm. It
// returns one write for each, so that a loop can spread them over several transactions.
func NodesRemoved(s *store.Snapshot) []Writes {
	var writes []Writes
	for _, c := range collection.VolumeClaims().All(s) {
		if _, exists := s.Nodes.Get(c.NodeId); !exists && c.Copied {
			writes = append(writes, Writes{remove: []*skep.VolumeClaim{c}})
		}
	}
	return writes
}

// movedTo returns c as a claim to the volume that n has now, whose contents become the current copy.
func (x *Index) movedTo(s *store.Snapshot, c *skep.VolumeClaim, n *api.Node, now time.Time) *skep.VolumeClaim {
	svc, _ := s.Services.Named(c.Service)
	next := claimOn(s, n, Mount{Source: c.Source}, c)
	next.Seen = true
	next.ServiceId = svc.GetId()
	next.Generation = x.nextGeneration(next, now)
	return next
}
