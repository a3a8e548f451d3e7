package claims

import (
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/store"
	"skep/store/collection"
)

// A folder has no place for a record, so a node keeps its marks elsewhere: see skep.MoveRecords. Only the folders of
// services that have been moved get marks, because only they have a second copy. Such a mark says which copy is
// current. It has no ID, so it never shows that a folder is missing or has been replaced.

// arrivalPrefix and the name of a service name the record that a move has brought it to a node. No volume has a space
// in its name.
const arrivalPrefix = "service "

// copyPrefix and a path name the record that a move has copied a folder to that path. The record distinguishes such a
// copy from a folder that the user has put there, such as a Git checkout.
const copyPrefix = "copy "

// IsMoveRecord reports whether the name in a stamp is that of a folder, an arrival or a copy, rather than a volume.
func IsMoveRecord(name string) bool {
	return isBind(name) || strings.HasPrefix(name, arrivalPrefix) || strings.HasPrefix(name, copyPrefix)
}

// recordsIn returns the volumes and the move records of a report, which may be nil.
func recordsIn(report *skep.VolumeReport) []*skep.ReportedVolume {
	if len(report.GetMoveRecords()) == 0 {
		return report.GetVolumes()
	}
	return slices.Concat(report.Volumes, report.MoveRecords)
}

// ArrivedAt returns when a move last brought a service to a node, according to that node. It is zero if none has.
func (x *Index) ArrivedAt(nodeID, service string) time.Time {
	marks := x.Volume(nodeID, arrivalPrefix+service).GetRecord().GetMarks()
	if len(marks) == 0 {
		return time.Time{}
	}
	return time.Unix(0, int64(marks[0].Generation))
}

// HasReceived reports whether a move has copied a path, or a folder above it, to a node. The node records that only
// with its next report, so the stored moves count too. Each move stays stored for a day.
func (x *Index) HasReceived(s *store.Snapshot, nodeID, folder string) bool {
	includesIt := func(v *skep.MovedVolume) bool { return isBind(v.Name) && Within(folder, v.Name) }
	hasCopied := func(m *skep.VolumeMove) bool {
		return m.MovedAt != nil && m.To.GetNodeId() == nodeID && slices.ContainsFunc(m.Volumes, includesIt)
	}
	for name, v := range x.inventories[nodeID].volumes {
		copied, isCopy := strings.CutPrefix(name, copyPrefix)
		if isCopy && Within(folder, copied) && len(v.GetRecord().GetMarks()) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(collection.VolumeMoves().All(s), hasCopied)
}

// hasMoved reports whether a stored move or any node says that a service has been moved.
func (x *Index) hasMoved(moves []*skep.VolumeMove, service string) bool {
	for nodeID := range x.inventories {
		if !x.ArrivedAt(nodeID, service).IsZero() {
			return true
		}
	}
	return slices.ContainsFunc(moves, func(m *skep.VolumeMove) bool { return m.MovedAt != nil && slices.Contains(m.Services, service) })
}

// movedWithData reports whether a move appears to have copied c to the node of the rebuilt claim: that node has an
// arrival record of the service, of any age, both claims have the same data identity, and the node of c has not
// reported.
func (x *Index) movedWithData(c Copy, rebuilt *skep.VolumeClaim) bool {
	arrived := !x.ArrivedAt(rebuilt.NodeId, rebuilt.Service).IsZero()
	return arrived && x.Inventory(c.NodeID()).GetReport() == nil && DataID(rebuilt) == DataID(c.Claim)
}

// LatestGeneration orders the move records of a node by their last change.
func LatestGeneration(r *skep.VolumeRecord) (latest uint64) {
	for _, mark := range r.GetMarks() {
		latest = max(latest, mark.Generation)
	}
	return latest
}

// moveStamps returns the stamps for the move records of n.
func (x *Index) moveStamps(s *store.Snapshot, n *api.Node) (stamps []*skep.VolumeStamp) {
	moves := collection.VolumeMoves().SortedBy(s, (*skep.VolumeMove).GetId)
	for _, m := range moves {
		if m.MovedAt == nil || m.To.GetNodeId() != n.GetId() {
			continue
		}
		movedAt := uint64(max(m.MovedAt.AsTime().UnixNano(), 0))
		for _, service := range m.Services {
			mark := &skep.VolumeMark{Service: service, Generation: movedAt}
			stamps = append(stamps, &skep.VolumeStamp{Volume: arrivalPrefix + service, Mark: mark})
		}
		for _, v := range m.Volumes {
			if isBind(v.Name) {
				stamps = append(stamps, &skep.VolumeStamp{Volume: copyPrefix + v.Name, Mark: &skep.VolumeMark{Generation: movedAt}})
			}
		}
	}
	// A machine that has joined again under another ID gets no mark, because it may have been rebuilt.
	isOwnFolder := func(c *skep.VolumeClaim) bool { return isBind(c.Source) && c.NodeId == n.GetId() && !ofJob(c) }
	for _, c := range x.all() {
		if isOwnFolder(c) && x.hasMoved(moves, c.Service) {
			stamps = append(stamps, &skep.VolumeStamp{Volume: c.Volume, Mark: markFor(c)})
		}
	}
	for _, record := range x.records() {
		if isOwnFolder(record) && record.Copied {
			mark := markFor(record)
			mark.LeftFor = record.MovedToHostname
			stamps = append(stamps, &skep.VolumeStamp{Volume: record.Volume, Mark: mark})
		}
	}
	return stamps
}

// observeFolder adds what the mark of a folder says, if it has one.
func (x *Index) observeFolder(c Copy, e *evidence) {
	folder := x.Volume(c.NodeID(), c.volume())
	mark := markOf(folder, c.Claim)
	if mark == nil {
		return
	}
	e.reported = x.Reports(c.Node) && folder.Present && mark.Generation == generation(c.Claim)
	e.leftForLater = mark.LeftFor != "" && mark.Generation >= generation(c.Claim)
}

// AllMovedCopiesMarked reports whether all volumes and folders that moves have copied from a node are marked as outdated
// there.
func (x *Index) AllMovedCopiesMarked(nodeID string) bool {
	return !slices.ContainsFunc(x.records(), func(record *skep.VolumeClaim) bool {
		if record.NodeId != nodeID || !record.Copied || ofJob(record) {
			return false
		}
		mark := markOf(x.Volume(nodeID, record.Volume), record)
		if mark == nil {
			return isBind(record.Source) // a folder gets its first mark now, and a volume without one is gone
		}
		return mark.LeftFor == "" && x.current(record) != nil
	})
}

// HasOutdatedFolder reports whether what a node has at a path is a copy that its users have left for a later one.
func (x *Index) HasOutdatedFolder(s *store.Snapshot, nodeID, folder string) bool {
	for _, record := range x.records() {
		if c := x.CopyOf(s, record); c.NodeID() == nodeID && c.State.Superseded() && Within(record.Volume, folder) {
			return true
		}
	}
	for name, v := range x.inventories[nodeID].volumes { // a restored swarm may lack the record
		isLeft := func(m *skep.VolumeMark) bool { return m.LeftFor != "" && !m.Released }
		if Within(name, folder) && slices.ContainsFunc(v.GetRecord().GetMarks(), isLeft) {
			return true
		}
	}
	return false
}
