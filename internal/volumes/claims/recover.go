package claims

import (
	"cmp"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/store"
)

// recover returns the claims and records that the marks on n call for: they outlast a restore of the swarm.
func (x *Index) recover(s *store.Snapshot, n *api.Node, before *Index) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	for _, reported := range recordsIn(x.Inventory(n.GetId()).GetReport()) {
		v := x.Volume(n.GetId(), reported.Name)
		for _, m := range v.GetRecord().GetMarks() {
			ofReplica := m.Slot != 0 && Mount{Source: m.Source}.NameOn(n) == v.Name
			if ofReplica && !m.Released {
				put = append(put, x.recoverMark(s, n, v, m, before)...)
			}
		}
	}
	return put
}

// recoverMark compares one mark with the claim of its slot. A node can take a claim from another one only if that
// claim is in doubt.
func (x *Index) recoverMark(s *store.Snapshot, n *api.Node, v *skep.ReportedVolume, m *skep.VolumeMark, before *Index) []*skep.VolumeClaim {
	marked := claimFromMark(s, n, v, m)
	claim := x.current(marked)
	if claim == nil {
		return []*skep.VolumeClaim{marked}
	}
	c := x.CopyOf(s, claim)

	inDoubt := InDoubt(claim) || c.State == Outdated
	if laterCopy := m.Generation > generation(claim); laterCopy && inDoubt {
		return x.followLaterMark(s, c, n, m, marked)
	}
	if c.Node == n || m.Generation == generation(claim) {
		return nil
	}
	return x.recordOtherCopy(s, n, v, m, claim, before)
}

// recordOtherCopy returns the record for the volume v on n, whose mark m shows that it was once current. The slot stays
// where claim says.
func (x *Index) recordOtherCopy(
	s *store.Snapshot, n *api.Node, v *skep.ReportedVolume, m *skep.VolumeMark, claim *skep.VolumeClaim, before *Index,
) []*skep.VolumeClaim {
	marked := claimFromMark(s, n, v, m)
	if outdatedRecord := x.recordBefore(s, n, m); outdatedRecord != nil {
		replacement := leftOn(marked, claim)
		replacement.NodeId = outdatedRecord.NodeId // the machine may have joined again, and the node ID names the record
		return []*skep.VolumeClaim{replacement}
	}
	firstSeen := markOf(before.Volume(n.GetId(), v.Name), claim).GetGeneration() != m.Generation
	if m.LeftFor == "" && firstSeen && !x.leftOnNode(s, m.Source, n) {
		return []*skep.VolumeClaim{leftOn(marked, claim)}
	}
	return nil
}

// outranking returns the settled claims on n, which has just reported, with generations above the later marks that they have
// left behind on other nodes. The next restore of the swarm must not follow those. Only the claim's own node can show that its
// copy has not been left, which a forced new cluster may have forgotten.
func (x *Index) outranking(s *store.Snapshot, n *api.Node) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	for _, claim := range x.all() {
		if InDoubt(claim) || claim.NodeId != n.GetId() || x.CopyOf(s, claim).State != Current {
			continue
		}
		if latest := x.latestMark(s, claim); latest > generation(claim) {
			next := edited(claim)
			next.Generation = latest + 1
			put = append(put, next)
		}
	}
	return put
}

// latestMark returns the highest generation that the slot of c has on another node than that of c.
func (x *Index) latestMark(s *store.Snapshot, c *skep.VolumeClaim) (latest uint64) {
	for nodeID, i := range x.inventories {
		if nodeID == c.NodeId {
			continue
		}
		if n, exists := s.Nodes.Get(nodeID); exists {
			name := Mount{Source: c.Source}.NameOn(n)
			latest = max(latest, markOf(i.volumes[name], c).GetGeneration())
		}
	}
	return latest
}

// followLaterMark returns the writes for the mark m on n, which is later than the doubted claim to c. The claim marked
// was rebuilt from m.
func (x *Index) followLaterMark(s *store.Snapshot, c Copy, n *api.Node, m *skep.VolumeMark, marked *skep.VolumeClaim) []*skep.VolumeClaim {
	if c.Node == n || c.State == Discarded {
		return []*skep.VolumeClaim{marked}
	}
	if c.Claim.UsedInDoubt && c.State != Outdated {
		return nil // each copy may have writes that the other lacks, so the claim is ambiguous until an operator decides
	}
	if x.failedOver(c, m, marked) {
		record := leftOn(c.Claim, marked)
		record.Lost = x.Gone(c)
		return []*skep.VolumeClaim{marked, record}
	}
	// After a move nothing was left behind, and the former node has its own marks.
	if !x.movedWithData(c, marked) && x.leavesUnmarked(s, c) {
		return []*skep.VolumeClaim{marked, leftOn(c.Claim, marked)}
	}
	return []*skep.VolumeClaim{marked}
}

// recordBefore returns the record that a move has left the volume with the mark m on n, if the mark shows that its slot
// has used that volume again since. Only a restored swarm does not know of that.
func (x *Index) recordBefore(s *store.Snapshot, n *api.Node, m *skep.VolumeMark) *skep.VolumeClaim {
	for _, record := range slices.SortedFunc(maps.Values(x.leftBySource[m.Source]), compareClaims) {
		isOfThatCopy := record.Copied && sameSlot(markFor(record), m) && x.nodeOf(s, record) == n
		if isOfThatCopy && generation(record) < m.Generation {
			return record
		}
	}
	return nil
}

// failedOver reports whether the later mark m, from which the claim marked was rebuilt, shows that the slot has gone on
// without the data of c, and no operator has released that. A mark of release 0.4.0 cannot show it.
func (x *Index) failedOver(c Copy, m *skep.VolumeMark, marked *skep.VolumeClaim) bool {
	released := markOf(x.Volume(c.NodeID(), c.volume()), c.Claim).GetReleased()
	otherData := m.SwarmId != "" && c.Claim.VolumeId != "" && DataID(marked) != DataID(c.Claim)
	return otherData && !released
}

// claimFromMark rebuilds the claim for which m was written.
func claimFromMark(s *store.Snapshot, n *api.Node, v *skep.ReportedVolume, m *skep.VolumeMark) *skep.VolumeClaim {
	svc, _ := s.Services.Named(m.Service)
	c := claimOn(s, n, Mount{Source: m.Source}, keyFor(m))
	c.ServiceId = svc.GetId()
	c.Seen, c.VolumeId = !isBind(m.Source), v.Record.Id
	c.Generation, c.DataId = m.Generation, m.DataId
	c.Recovered, c.Doubt = true, skep.VolumeClaim_RESTORED
	c.LastKnown = cmp.Or(m.LastKnown, lastKnown(c))
	return c
}

// leavesUnmarked reports whether the data of h, which its slot has left, needs a record now. If its node reports
// later, it gets one then, unless it is marked as outdated or gone.
func (x *Index) leavesUnmarked(s *store.Snapshot, h Copy) bool {
	if h.Node == nil || !pair.MachineOf(s.Nodes.Get, h.Node).Paired() {
		return true
	}
	gone := h.State == Replaced || h.State == Outdated
	return !gone && x.Volume(h.NodeID(), h.volume()) != nil
}
