package claims

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// List returns all claims and records by volume, service and slot, with the fields that are derived and not stored.
// [StateOf] and [InUse] read them.
func List(s *store.Snapshot) []*skep.VolumeClaim { return NewIndex(s).list(s) }

func (x *Index) list(s *store.Snapshot) []*skep.VolumeClaim {
	listed := collection.VolumeClaims().All(s)
	for _, claim := range listed {
		if isRecord(claim) {
			continue
		}
		c := x.CopyOf(s, claim)
		claim.Check, claim.Doubt = c.check(), c.doubt()
		if inUse(s, claim) {
			claim.State = skep.VolumeClaim_IN_USE
		}
	}
	slices.SortFunc(listed, compareClaims)
	return listed
}

// Use returns how listings describe the use of a claim from [List]: "in use", "idle", "left behind", "outdated copy" or
// "superseded". The reports do not affect the result.
func Use(listed *skep.VolumeClaim) string {
	switch st := StateOf(listed); {
	case st == SupersededByMove:
		return "outdated copy"
	case st.Superseded():
		return st.String()
	case st.Left():
		return LeftBehind.String()
	case InUse(listed):
		return "in use"
	}
	return "idle"
}

// LatestFirst orders claims by when their slots came to the data.
func LatestFirst(a, b *skep.VolumeClaim) int { return cmp.Compare(generation(b), generation(a)) }

// UsedLater reports whether the highest generation among the claims to the first volume or path exceeds that of the
// second.
func UsedLater(listed []*skep.VolumeClaim, volume, other string) bool {
	latest := map[string]uint64{}
	for _, c := range listed {
		latest[c.Volume] = max(latest[c.Volume], generation(c))
	}
	return latest[volume] > latest[other]
}

// Stored reports whether s has a version of the claim or record c.
func Stored(s *store.Snapshot, c *skep.VolumeClaim) bool {
	_, exists := s.Resources.Get(state.VolumeClaimID(c))
	return exists
}

// inUse reports whether a task of the claim's slot is known to have the volume mounted, or is about to.
func inUse(s *store.Snapshot, c *skep.VolumeClaim) bool {
	svc, exists := s.Services.Named(c.Service)
	if n, _ := s.Nodes.Get(c.NodeId); !exists || model.NodeLost(n) {
		return false
	}
	tasks := s.TasksInSlot(svc.GetId(), c.Slot)
	if ofJob(c) {
		tasks = s.TasksOf(svc.GetId())
	}
	for t := range tasks {
		here := occupiesNode(t) && t.GetNodeId() == c.NodeId
		if here && slices.ContainsFunc(Claimable(svc, t), func(m Mount) bool { return m.Source == c.Source }) {
			return true
		}
	}
	return false
}

// CanLeave reports whether a task of svc would start on another node if the node with this ID failed.
func CanLeave(s *store.Snapshot, svc *api.Service, nodeID string) bool {
	for n := range s.Nodes.All() {
		if n.GetId() != nodeID && model.Suits(n, svc.GetSpec().GetTask()) {
			return true
		}
	}
	return false
}

// DataName returns "volume NAME" or "bind mount PATH".
func DataName(volume string) string {
	if isBind(volume) {
		return "bind mount " + volume
	}
	return "volume " + volume
}

// Names returns the [DataName] of each of mounts on node n, as a list.
func Names(mounts []Mount, n *api.Node) string {
	names := make([]string, len(mounts))
	for i, m := range mounts {
		names[i] = DataName(m.NameOn(n))
	}
	return strings.Join(names, " and ")
}

// SlotName returns "db.1", or the name of a job.
func SlotName(c *skep.VolumeClaim) string {
	if ofJob(c) {
		return c.Service
	}
	return fmt.Sprintf("%s.%d", c.Service, c.Slot)
}

// Summary lists claims in one line, such as "db.1 (volume data on node-1)". It names the first 20.
func Summary(claims []*skep.VolumeClaim) string {
	const limit = 20
	var names []string
	for _, c := range claims[:min(len(claims), limit)] {
		names = append(names, fmt.Sprintf("%s (%s on %s)", SlotName(c), DataName(c.Volume), c.Hostname))
	}
	if len(claims) > limit {
		names = append(names, fmt.Sprintf("and %d more", len(claims)-limit))
	}
	return strings.Join(names, ", ")
}
