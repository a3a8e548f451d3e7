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
	rebuilt := claimFromMark(s, n, v, m)
	claim := x.current(rebuilt)
	if claim == nil {
		return []*skep.VolumeClaim{rebuilt}
	}
	c := x.CopyOf(s, claim)

	inDoubt := InDoubt(claim) || c.State == Outdated
	laterCopy := m.Generation > generation(claim)
	if laterCopy && inDoubt {
		return x.followLaterMark(s, c, n, m, rebuilt)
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
	rebuilt := claimFromMark(s, n, v, m)
	if outdatedRecord := x.staleMoveRecord(s, n, m); outdatedRecord != nil {
		replacement := leftOn(rebuilt, claim)
		replacement.NodeId = outdatedRecord.NodeId // the machine may have joined again, and the node ID names the record
		return []*skep.VolumeClaim{replacement}
	}
	firstSeen := markOf(before.Volume(n.GetId(), v.Name), claim).GetGeneration() != m.Generation
	if m.LeftFor == "" && firstSeen && !x.leftOnNode(s, m.Source, n) {
		return []*skep.VolumeClaim{leftOn(rebuilt, claim)}
	}
	return nil
}

// raisedGenerations returns updated claims for n, which has just reported. If a confirmed claim on n has a lower generation
// than its slot's mark on another node, the claim's generation is raised above that mark. Otherwise the next restore of
// the swarm would choose the abandoned copy. Only a report of n triggers this, because a forced new cluster may have
// forgotten that the slot left n, and only the mark on n shows that.
func (x *Index) raisedGenerations(s *store.Snapshot, n *api.Node) []*skep.VolumeClaim {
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

// followLaterMark returns the writes for the mark m on n, whose generation is higher than that of the doubted claim to
// c. The claim that was rebuilt from m replaces the doubted claim, unless tasks have used both copies. If the slot went
// to n without the data of c, the writes include a record of c.
func (x *Index) followLaterMark(s *store.Snapshot, c Copy, n *api.Node, m *skep.VolumeMark, rebuilt *skep.VolumeClaim) []*skep.VolumeClaim {
	if c.Node == n || c.State == Discarded {
		return []*skep.VolumeClaim{rebuilt}
	}
	if c.Claim.UsedInDoubt && c.State != Outdated {
		return nil // each copy may have writes that the other lacks, so the claim is ambiguous until an operator decides
	}
	if x.failedOver(c, m, rebuilt) {
		record := leftOn(c.Claim, rebuilt)
		record.Lost = x.Gone(c)
		return []*skep.VolumeClaim{rebuilt, record}
	}
	// If a move has copied the data, c is not abandoned and needs no record: the marks on its node show that c is
	// outdated.
	if !x.movedWithData(c, rebuilt) && x.needsRecordNow(s, c) {
		return []*skep.VolumeClaim{rebuilt, leftOn(c.Claim, rebuilt)}
	}
	return []*skep.VolumeClaim{rebuilt}
}

// staleMoveRecord returns a stored record that is stale, for the caller to replace, or nil. The record says that a move has
// superseded the volume on n, but the mark m shows that the slot has used the volume again since. That happens only in a
// restored swarm.
func (x *Index) staleMoveRecord(s *store.Snapshot, n *api.Node, m *skep.VolumeMark) *skep.VolumeClaim {
	for _, record := range slices.SortedFunc(maps.Values(x.leftBySource[m.Source]), compareClaims) {
		isOfThatCopy := record.Copied && sameSlot(markFor(record), m) && x.nodeOf(s, record) == n
		if isOfThatCopy && generation(record) < m.Generation {
			return record
		}
	}
	return nil
}

// failedOver reports whether the later mark m, from which the given claim was rebuilt, shows that the slot has gone on
// without the data of c, and no operator has released that. A mark of release 0.4.0 cannot show it.
func (x *Index) failedOver(c Copy, m *skep.VolumeMark, rebuilt *skep.VolumeClaim) bool {
	released := markOf(x.Volume(c.NodeID(), c.volume()), c.Claim).GetReleased()
	otherData := m.SwarmId != "" && c.Claim.VolumeId != "" && DataID(rebuilt) != DataID(c.Claim)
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

// needsRecordNow reports whether the copy h, which its slot has left, needs a record now. That is true if the node is
// removed or unpaired, and so will never report. It is also true if the node has already reported the volume, unless h
// is replaced or outdated. A node that reports later gets the record from recordOtherCopy.
func (x *Index) needsRecordNow(s *store.Snapshot, h Copy) bool {
	if h.Node == nil || !pair.MachineOf(s.Nodes.Get, h.Node).Paired() {
		return true
	}
	gone := h.State == Replaced || h.State == Outdated
	return !gone && x.Volume(h.NodeID(), h.volume()) != nil
}
