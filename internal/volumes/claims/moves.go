package claims

import (
	"cmp"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/model"
	"skep/store"
)

// StagingPrefix and the ID of a move name the volume beside whose data its stages are. That puts them on
// the file system of the other volumes, and lets 'docker volume rm' remove them.
const StagingPrefix = "skep-move-"

// MountsVolume reports whether t mounts a local volume of that name. svc may be global or nil.
func MountsVolume(t *api.Task, svc *api.Service, name string) bool {
	return slices.ContainsFunc(t.GetSpec().GetContainer().GetMounts(), func(m *api.Mount) bool {
		if !IsLocalVolume(m) {
			return false
		}
		mount, _ := expand(m.GetSource(), svc, t)
		return mount.Source == name
	})
}

// MovedVolume returns the first volume of m whose name t mounts, or "".
func MovedVolume(s *store.Snapshot, m *skep.VolumeMove, t *api.Task) string {
	svc, _ := s.Services.Get(t.GetServiceId())
	for _, v := range m.GetVolumes() {
		if MountsVolume(t, svc, v.Name) {
			return v.Name
		}
	}
	return ""
}

// moveOf returns the volume move that decides when and where t starts, or nil.
func moveOf(s *store.Snapshot, t *api.Task) *skep.VolumeMove {
	var found *skep.VolumeMove
	for _, m := range collection.VolumeMoves().All(s) {
		decides := m.Phase != skep.VolumeMove_COPYING && m.Phase != skep.VolumeMove_ENDED && MovedVolume(s, m, t) != ""
		if decides && (found == nil || m.Phase < found.Phase) {
			found = m
		}
	}
	return found
}

// AwaitedMove returns why t must not start while a volume is being moved, or "".
func AwaitedMove(s *store.Snapshot, t *api.Task) string {
	m := moveOf(s, t)
	if m == nil || m.Phase == skep.VolumeMove_STARTING {
		return ""
	}
	return "volume " + MovedVolume(s, m, t) + " is being moved to node " + m.To.Hostname
}

// heldByMove reports whether t waits for h whatever its policy. A move must not cost a slot its data, as it would if
// another task took the room that it has freed. After the move, that lasts only while the node is up.
func heldByMove(s *store.Snapshot, t *api.Task, h Home) bool {
	if moveOf(s, t) != nil {
		return true
	}
	var last *api.Task
	for o := range s.TasksInSlot(t.GetServiceId(), t.GetSlot()) {
		if o.GetNodeId() != "" && (last == nil || model.ByCreation(o, last) > 0) {
			last = o
		}
	}
	return state.StoppedForData(last) && !model.NodeLost(h.Node)
}

// Copied returns the writes that move claims to n, which has a copy of their data. Each leaves a record of its
// outdated copy. volumeIDs holds the IDs of the copies by name. Without one, a claim gets its ID from the next report.
func Copied(s *store.Snapshot, claims []*skep.VolumeClaim, n *api.Node, volumeIDs map[string]string, now time.Time) Updates {
	var u Updates
	for _, c := range collection.VolumeClaims().All(s) {
		replaced := slices.ContainsFunc(claims, func(o *skep.VolumeClaim) bool { return o.Volume == c.Volume })
		if replaced && c.Copied && c.NodeId == n.GetId() {
			u.Delete = append(u.Delete, state.VolumeClaimID(c))
		}
	}
	for _, c := range claims {
		next := MovedTo(s, c, n, now)
		next.DataId, next.VolumeId = sharedDataID(claims, c), volumeIDs[c.Volume]
		outdated := leftOn(c, next)
		outdated.Copied = true
		u.Put = append(u.Put, next, outdated)
	}
	return u
}

// OutdatedCopy returns a record that a move has copied a volume away from a node, or nil. It is also nil if anything
// has claimed that volume since.
func OutdatedCopy(claims []*skep.VolumeClaim, volume, nodeID string) *skep.VolumeClaim {
	var found *skep.VolumeClaim
	for _, c := range claims {
		switch {
		case c.Volume != volume || c.NodeId != nodeID:
		case !c.Copied:
			return nil
		case found == nil:
			found = c
		}
	}
	return found
}

// Superseded reports whether a node confirms that it has the data that was moved from an outdated copy. If not, that
// copy may be the last, as when its slot has started empty since. claims comes from [List].
func Superseded(claims []*skep.VolumeClaim, outdated *skep.VolumeClaim) bool {
	return slices.ContainsFunc(claims, func(c *skep.VolumeClaim) bool {
		confirmed := c.Check == skep.VolumeClaim_VERIFIED && c.Doubt == skep.VolumeClaim_NONE
		return confirmed && c.Source == outdated.Source && DataID(c) == DataID(outdated)
	})
}

// Marked reports whether the node of c has reported its volume with the record that a restored swarm would need.
func (x *Index) Marked(c *skep.VolumeClaim) bool {
	v := x.Volume(c.NodeId, c.Volume)
	return c.VolumeId != "" && c.VolumeId == v.GetRecord().GetId() && (ofJob(c) || markOf(v, c).GetGeneration() == generation(c))
}

// AwaitedChange returns why t must not start while its data is being moved or restored, or "".
func (x *Index) AwaitedChange(s *store.Snapshot, t *api.Task) string {
	return cmp.Or(AwaitedMove(s, t), x.AwaitedRestore(s, t))
}
