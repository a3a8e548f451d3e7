package claims

import (
	"fmt"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
)

// OutdatedFor returns the outdated copies that t would mount on their nodes, because no claim places it. They are
// what moves and restores have left of the data of other slots. t may be global.
func (x *Index) OutdatedFor(s *store.Snapshot, t *api.Task) []Copy {
	svc, _ := s.Services.Get(t.GetServiceId())
	global := model.IsGlobal(svc.GetSpec())
	var copies []Copy
	for _, mount := range t.GetSpec().GetContainer().GetMounts() {
		m, lasting := expand(mount.GetSource(), svc, t)
		isWrittenFolder := KindOf(svc, mount) == Folder && !mount.GetReadonly() && !global
		holdsLastingData := (IsLocalVolume(mount) || isWrittenFolder) && lasting
		if !holdsLastingData || !global && x.Claims(s, svc, t, m) {
			continue
		}
		superseded := x.supersededCopies(s, m)
		for _, c := range superseded {
			// A slot whose claim was released may return to the old copy that the slot itself has left. A slot whose
			// newer volume was deleted on purpose still has a claim, so the slot avoids the old copy and starts empty.
			leftBySlot := func(o Copy) bool {
				return o.Node == c.Node && o.Claim.Service == store.NameOf(svc) && o.Claim.Slot == t.GetSlot()
			}
			mayReturn := !global && x.own(svc, t, m) == nil && slices.ContainsFunc(superseded, leftBySlot)
			if !mayReturn && c.Node != nil && !x.ClaimedOn(s, m.Source, c.Node) {
				copies = append(copies, c)
			}
		}
	}
	return copies
}

// supersededCopies returns the copies of m that a later one has replaced, unless a report shows that they are gone.
func (x *Index) supersededCopies(s *store.Snapshot, m Mount) []Copy {
	var copies []Copy
	for _, id := range slices.Sorted(maps.Keys(x.leftBySource[m.Source])) {
		if c := x.CopyOf(s, x.leftBySource[m.Source][id]); c.State.Superseded() && !x.Gone(c) {
			copies = append(copies, c)
		}
	}
	if isBind(m.Source) { // only for a move does a node report whether it still has the folder
		return slices.DeleteFunc(copies, func(c Copy) bool { return c.State != SupersededByMove })
	}
	for _, n := range x.NodesWithInventory(s) {
		if c, found := x.MarkedCopy(s, n, m); found {
			copies = append(copies, c)
		}
	}
	return copies
}

// MarkedCopy returns the copy of m on n if its marks say that every slot has left it, and the swarm has no record of
// that, as after its restore. The copy's record is made up.
func (x *Index) MarkedCopy(s *store.Snapshot, n *api.Node, m Mount) (_ Copy, found bool) {
	marks := x.Volume(n.GetId(), m.NameOn(n)).GetRecord().GetMarks()
	usable := func(mark *skep.VolumeMark) bool { return mark.LeftFor == "" || mark.Released }
	if len(marks) == 0 || slices.ContainsFunc(marks, usable) {
		return Copy{}, false
	}
	if x.Successor(s, n) != n || x.leftOnNode(s, m.Source, n) {
		return Copy{}, false
	}
	return unrecordedCopy(s, n, m, marks[0], evidence{record: true, onlyMarked: true}), true
}

// unrecordedCopy makes up the record of the copy of m on n that has a mark.
func unrecordedCopy(s *store.Snapshot, n *api.Node, m Mount, mark *skep.VolumeMark, e evidence) Copy {
	record := claimOn(s, n, m, keyFor(mark))
	record.State, record.MovedToHostname = skep.VolumeClaim_LEFT_BEHIND, mark.LeftFor
	return Copy{Claim: record, Node: n, State: e.state()}
}

// ClaimedOn reports whether a slot or a job has a claim to the volume of a source on n.
func (x *Index) ClaimedOn(s *store.Snapshot, source string, n *api.Node) bool {
	for _, claim := range x.bySource[source] {
		if c := x.CopyOf(s, claim); c.Node == n && c.State.Places() {
			return true
		}
	}
	return false
}

// OutdatedCopy returns a record that a move has copied a volume away from a node. It returns nil if there is none, or if
// the volume on that node also has a claim or any other kind of record. listed comes from [List].
func OutdatedCopy(listed []*skep.VolumeClaim, volume, nodeID string) *skep.VolumeClaim {
	var found *skep.VolumeClaim
	for _, c := range listed {
		switch {
		case c.Volume != volume || c.NodeId != nodeID:
		case StateOf(c) != SupersededByMove:
			return nil
		case found == nil:
			found = c
		}
	}
	return found
}

// WhyAvoided says why a task does not start on the node of c, which comes from [Index.OutdatedFor].
func WhyAvoided(c Copy) string {
	return fmt.Sprintf("%s on node %s is an outdated copy of the data of %s", DataName(c.Claim.Volume), c.Claim.Hostname, SlotName(c.Claim))
}

// HowToStart tells an operator how a task that avoids c can start.
func (x *Index) HowToStart(s *store.Snapshot, c Copy) string {
	useIt := fmt.Sprintf("to let the task use that copy, run '%s'", ReleaseCommand(s, c.Claim))
	startEmpty := x.Advice(s, c) + ", and the task starts with an empty volume"
	switch {
	case !Stored(s, c.Claim):
		return startEmpty
	case c.State == SupersededByMove && !x.SafeToDelete(s, c):
		return "that copy may be the last; " + useIt
	}
	return startEmpty + "; " + useIt
}
