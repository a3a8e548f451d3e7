package claims

import (
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/text/escape"
	"skep/model"
	"skep/store"
)

// OutdatedFor returns the outdated copies that t would mount on their nodes, because no claim places it. They are
// what moves and restores have left of the data of other slots. t may be global.
func (x *Index) OutdatedFor(s *store.Snapshot, t *api.Task) []Home {
	svc, _ := s.Services.Get(t.GetServiceId())
	global := model.IsGlobal(svc.GetSpec())
	var copies []Home
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		m, lasting := expand(mount.GetSource(), svc, t)
		if !IsLocalVolume(mount) || !lasting || !global && x.Claims(s, svc, t, m) {
			continue
		}
		for _, c := range x.outdatedCopies(s, m) {
			// A slot that has released its later copy may return to its own. One that has discarded it starts empty.
			own := !global && c.Service == store.NameOf(svc) && c.Slot == t.GetSlot() && x.own(svc, t, m) == nil
			if h := x.HomeOf(s, c); !own && h.Node != nil && !x.ClaimedOn(s, m.Source, h.Node) {
				copies = append(copies, h)
			}
		}
	}
	return copies
}

// outdatedCopies returns the records of the copies of m that a later one has replaced, unless a report shows that
// they are gone. A restored swarm may have only the marks on such a volume, for which the record is made up.
func (x *Index) outdatedCopies(s *store.Snapshot, m Mount) []*skep.VolumeClaim {
	var records []*skep.VolumeClaim
	for _, id := range slices.Sorted(maps.Keys(x.leftBySource[m.Source])) {
		if c := x.leftBySource[m.Source][id]; (c.Copied || c.Restored) && !x.gone(x.HomeOf(s, c)) {
			records = append(records, c)
		}
	}
	current := func(mark *skep.VolumeMark) bool { return mark.LeftFor == "" || mark.Released }
	for _, n := range x.reportingNodes(s) {
		marks := x.Volume(n.GetId(), m.NameOn(n)).GetRecord().GetMarks()
		if len(marks) > 0 && !slices.ContainsFunc(marks, current) && x.Successor(s, n) == n && !x.leftOnNode(s, m.Source, n) {
			c := claimOn(s, n, m, keyFor(marks[0]))
			c.State = skep.VolumeClaim_LEFT_BEHIND
			records = append(records, c)
		}
	}
	return records
}

// gone reports whether the node of a record has reported that it no longer has that volume.
func (x *Index) gone(h Home) bool {
	report, v := x.Inventory(h.NodeID()).GetReport(), x.Volume(h.NodeID(), h.volume())
	if v == nil {
		return report != nil && !report.Incomplete
	}
	return !v.Unreadable && h.Claim.VolumeId != "" && v.GetRecord().GetId() != h.Claim.VolumeId
}

// ClaimedOn reports whether a slot or a job has a claim to the volume of a source on n.
func (x *Index) ClaimedOn(s *store.Snapshot, source string, n *api.Node) bool {
	for _, c := range x.bySource[source] {
		if h := x.HomeOf(s, c); h.Node == n && h.Check != skep.VolumeClaim_DISCARDED {
			return true
		}
	}
	return false
}

// Outdated says why a task does not start on the node of h, which comes from [Index.OutdatedFor].
func Outdated(h Home) string {
	return fmt.Sprintf("volume %s on node %s is an outdated copy of the data of %s", h.Claim.Volume, h.Claim.Hostname, SlotName(h.Claim))
}

// HowToRemove tells an operator how to delete the outdated copy of h.
func HowToRemove(s *store.Snapshot, h Home) string {
	if h.Claim.Copied {
		return "run '" + command(s, "discard", h.Claim) + "'"
	}
	return fmt.Sprintf("run 'docker volume rm %s' on %s", escape.Argument(h.Claim.Volume), h.Claim.Hostname)
}
