package claims

import (
	"cmp"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// Copy is one node's copy of the data of a slot.
type Copy struct {
	// Claim is the claim to the copy, or the record that its slot has left it.
	Claim *skep.VolumeClaim
	// Node is nil if it was removed.
	Node  *api.Node
	State State
	// verified means that the node's current report agrees with the claim, which may still be [Unconfirmed].
	verified bool
}

// CopyOf reads a claim or a record together with the reports.
func (x *Index) CopyOf(s *store.Snapshot, claim *skep.VolumeClaim) Copy {
	c := Copy{Claim: claim, Node: x.nodeOf(s, claim)}
	e := storedEvidence(claim)
	if !e.record {
		e = x.observe(s, c)
	}
	c.State = e.state()
	c.verified = e.reported && !c.State.Contradicted()
	return c
}

// StateOf returns the state of a claim that comes from [List], on a manager or a client.
func StateOf(listed *skep.VolumeClaim) State {
	e := storedEvidence(listed)
	e.deletedOnPurpose = listed.GetCheck() == skep.VolumeClaim_DISCARDED
	e.missing = listed.GetCheck() == skep.VolumeClaim_MISSING
	e.replaced = listed.GetCheck() == skep.VolumeClaim_REPLACED
	e.leftForLater = listed.GetCheck() == skep.VolumeClaim_OUTDATED
	e.twin = listed.GetCheck() == skep.VolumeClaim_AMBIGUOUS
	e.reported = listed.GetCheck() == skep.VolumeClaim_VERIFIED
	return e.state()
}

func storedEvidence(c *skep.VolumeClaim) evidence {
	return evidence{
		record: isRecord(c), lost: c.GetLost(), moved: c.GetCopied(), restored: c.GetRestored(),
		doubted: c.GetDoubt() != skep.VolumeClaim_NONE,
	}
}

// observe compares a claim with the latest report of its node. A contradiction lasts until a later report ends it,
// even if the node has stopped reporting.
func (x *Index) observe(s *store.Snapshot, c Copy) evidence {
	claim := c.Claim
	e := evidence{doubted: c.doubt() != skep.VolumeClaim_NONE}
	e.twin = (claim.Recovered || claim.UsedInDoubt) && x.twin(s, c) != nil
	svc, _ := s.Services.Named(claim.Service)
	serviceRemoved := svc == nil || svc.GetId() != claim.ServiceId
	report := x.Inventory(c.NodeID()).GetReport()
	if report == nil || c.Node == nil {
		e.deletedOnPurpose = serviceRemoved && claim.Discarded
		return e
	}
	if isBind(claim.Source) {
		x.observeFolder(c, &e)
		return e
	}

	v := x.Volume(c.NodeID(), c.volume())
	switch {
	case v == nil:
		expected := claim.Seen || c.rejoined() // until its first task has been prepared, a claim has no volume
		e.missing = expected && !report.Incomplete
	case !v.Unreadable:
		e.replaced = createdAgain(v, claim)
		e.reported = x.Reports(c.Node) && (claim.Seen || v.Defined)
	}
	if (e.missing || e.replaced) && x.reportPrecedes(c) {
		return evidence{doubted: e.doubted} // a move or a restore has brought the volume since
	}
	if serviceRemoved && (e.missing || e.replaced) {
		e.deletedOnPurpose = claim.Discarded || !e.doubted
	}
	mark := markOf(v, claim)
	e.leftForLater = mark.GetLeftFor() != "" && mark.Generation >= generation(claim)
	return e
}

// reportPrecedes reports whether the latest report of the node of c was requested before the slot came to that copy.
func (x *Index) reportPrecedes(c Copy) bool {
	unknown := x.Inventory(c.NodeID()).GetUnknownGeneration()
	return unknown != 0 && generation(c.Claim) >= unknown && !c.rejoined()
}

// createdAgain reports whether the readable volume v is another one than c names.
func createdAgain(v *skep.ReportedVolume, c *skep.VolumeClaim) bool {
	return c.VolumeId != "" && v.GetRecord().GetId() != c.VolumeId
}

// twin returns another machine whose copy may be the current one just as well as c, or nil. The mark on that machine has
// the same generation as c, as after a disk was cloned or in the case of [Index.diverges]. A higher generation also
// counts if a task has used c while the claim was in doubt, because each copy may then have writes that the other lacks.
func (x *Index) twin(s *store.Snapshot, c Copy) *api.Node {
	for _, n := range x.NodesWithInventory(s) {
		mark := markOf(x.Volume(n.GetId(), c.volume()), c.Claim)
		isSame := mark.GetGeneration() == generation(c.Claim)
		hasForked := mark.GetGeneration() > generation(c.Claim) && c.Claim.UsedInDoubt
		rivals := isSame || hasForked
		if !rivals || !isCurrent(mark) {
			continue
		}
		machine := x.Successor(s, n)
		report := x.Inventory(machine.GetId()).GetReport()
		reportedAgain := machine != n && report != nil && !report.Incomplete // it may have been rebuilt
		if machine != c.Node && !reportedAgain {
			return n
		}
	}
	return nil
}

// Gone reports whether the node of c has reported that the volume was deleted or created again. A folder counts as gone
// only if a move has superseded the folder and the node no longer finds it.
func (x *Index) Gone(c Copy) bool {
	report := x.Inventory(c.NodeID()).GetReport()
	if report == nil {
		return false
	}
	v := x.Volume(c.NodeID(), c.volume())
	if isBind(c.Claim.Source) { // a claimed folder may only lack its disk
		return c.State == SupersededByMove && v != nil && !v.Present
	}
	if v != nil {
		return !v.Unreadable && createdAgain(v, c.Claim)
	}
	return !report.Incomplete
}

// OutOfReach reports whether the data that a record is about was lost with its node, or is no longer on it.
func (x *Index) OutOfReach(s *store.Snapshot, record *skep.VolumeClaim) bool {
	c := x.CopyOf(s, record)
	return c.State == Lost || model.NodeLost(c.Node) || x.Gone(c)
}

// Marked reports whether the node of c has reported the volume ID and the mark from which a restored swarm could rebuild
// c. A folder needs no ID, and a job needs no mark.
func (x *Index) Marked(c *skep.VolumeClaim) bool {
	v := x.Volume(c.NodeId, c.Volume)
	if !isBind(c.Source) && (c.VolumeId == "" || c.VolumeId != v.GetRecord().GetId()) {
		return false
	}
	return ofJob(c) || markOf(v, c).GetGeneration() == generation(c)
}

// NodeID returns the ID of the node, even if it was removed.
func (c Copy) NodeID() string { return cmp.Or(c.Node.GetId(), c.Claim.GetNodeId()) }

// volume returns the name that the data has on its node.
func (c Copy) volume() string {
	if c.Node == nil {
		return c.Claim.Volume
	}
	return Mount{Source: c.Claim.Source}.NameOn(c.Node)
}

func (c Copy) rejoined() bool { return c.NodeID() != c.Claim.NodeId }

// doubt returns why the claim needs confirmation.
func (c Copy) doubt() skep.VolumeClaim_Doubt {
	if c.Claim.Doubt == skep.VolumeClaim_NONE && c.rejoined() {
		return skep.VolumeClaim_REJOINED
	}
	return c.Claim.Doubt
}

// check returns how the API shows the state of a claim.
func (c Copy) check() skep.VolumeClaim_Check {
	if c.verified {
		return skep.VolumeClaim_VERIFIED
	}
	return c.State.rule().check
}

// FromBackup reports whether c is in doubt because the swarm's state was restored, so that any node may have a newer
// copy. It says nothing about restores of the data.
func FromBackup(c *skep.VolumeClaim) bool { return c.GetDoubt() == skep.VolumeClaim_RESTORED }

// InDoubt reports whether c comes from a restored swarm state or was rebuilt from a mark. A later mark can replace such
// a claim.
func InDoubt(c *skep.VolumeClaim) bool { return FromBackup(c) || c.GetRecovered() }

// InUse reports whether a task uses a claim that comes from [List].
func InUse(listed *skep.VolumeClaim) bool { return listed.GetState() == skep.VolumeClaim_IN_USE }

// ID returns what all versions of a claim or a record have in common.
func ID(c *skep.VolumeClaim) string { return state.VolumeClaimID(c) }

// Same reports whether a and b are versions of one claim or record.
func Same(a, b *skep.VolumeClaim) bool { return ID(a) == ID(b) }

// isRecord reports whether c only records where a slot had its data before it moved.
func isRecord(c *skep.VolumeClaim) bool { return c.GetState() == skep.VolumeClaim_LEFT_BEHIND }

func isBind(volume string) bool { return strings.HasPrefix(volume, "/") }
