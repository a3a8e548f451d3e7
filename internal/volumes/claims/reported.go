package claims

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/store"
)

// maxWrites limits the claims that each phase of a [Request.Record] writes. The next report continues.
const maxWrites = 250

// Request asks one engine for its volumes. The zero values of its unexported fields make a request that
// changes nothing on the node.
type Request struct {
	NodeID string
	Stamps []*skep.VolumeStamp
	// Superseded is the field of that name of skep.NodeTakeInventory.
	Superseded []string
	// claims were there before the request was sent, so the report is not older than they are. Each has the ID that
	// its service had then.
	claims    []*skep.VolumeClaim
	releases  []*skep.VolumeStamp
	requested uint64
	// unknownGeneration is above the generations of claims.
	unknownGeneration uint64
}

// Request returns the request that brings the records on n up to date, and answers the tasks that wait for it.
func (x *Index) Request(s *store.Snapshot, n *api.Node) Request {
	stored := x.Inventory(n.GetId())
	r := Request{NodeID: n.GetId(), releases: stored.GetReleases(), requested: stored.GetRequested(), unknownGeneration: 1}
	r.Stamps = append(unsigned(stored.GetReport()), r.releases...)
	for _, p := range x.supersededOn(s, n.GetId()) {
		r.Superseded = append(r.Superseded, p.Project+"_"+p.Service)
	}
	data := x.Data(s)
	for _, c := range x.all() {
		if isBind(c.Source) || x.nodeOf(s, c) != n {
			continue
		}
		stamp := &skep.VolumeStamp{Volume: Copy{Claim: c, Node: n}.volume(), VolumeId: c.VolumeId}
		if !ofJob(c) { // its claim ends when a service takes over, and must not come back
			stamp.Mark = markFor(c)
			if id := identityAmong(data, c); id != DataID(c) { // a restored swarm may lack the record that has set it apart
				stamp.Mark.DataId = id
			}
		}
		asked := edited(c)
		svc, _ := s.Services.Named(c.Service)
		asked.ServiceId = svc.GetId()
		r.Stamps, r.claims = append(r.Stamps, stamp), append(r.claims, asked)
		r.unknownGeneration = max(r.unknownGeneration, generation(c)+1)
	}
	r.Stamps = append(r.Stamps, x.moveStamps(s, n)...)
	for _, v := range recordsIn(stored.GetReport()) {
		for _, m := range v.GetRecord().GetMarks() {
			if c := x.current(keyFor(m)); m.LeftFor == "" && generation(c) > m.Generation && x.nodeOf(s, c) != n {
				m = proto.CloneOf(m)
				m.LeftFor = c.Hostname
				r.Stamps = append(r.Stamps, &skep.VolumeStamp{Volume: v.Name, VolumeId: v.Record.Id, Mark: m})
			}
		}
	}
	r.Stamps = swarmOf(s).signed(r.Stamps)
	return r
}

// RecordFailure stores why the node did not answer. The tasks that waited go on with its previous report.
func (r Request) RecordFailure(tx *store.Tx, reason string) error {
	return editInventory(tx, r.NodeID, func(i *skep.NodeInventory) {
		i.Error, i.Answered = cmp.Or(i.Error, reason), max(i.Answered, min(r.requested, i.Requested))
	})
}

// Record stores the node's answer, and changes the claims as it requires.
func (r Request) Record(tx *store.Tx, report *skep.VolumeReport) error {
	n, exists := tx.Nodes.Get(r.NodeID)
	if !exists {
		return nil
	}
	before := NewIndex(tx.Snapshot)
	report = swarmOf(tx.Snapshot).own(report)
	err := editInventory(tx, r.NodeID, func(i *skep.NodeInventory) {
		i.UnknownGeneration = r.unknownGeneration
		i.Report, i.Error, i.Answered = report, "", max(i.Answered, min(r.requested, i.Requested))
		i.Releases = slices.DeleteFunc(i.Releases, func(pending *skep.VolumeStamp) bool {
			sent := slices.ContainsFunc(r.releases, func(o *skep.VolumeStamp) bool { return proto.Equal(o, pending) })
			return sent && written(report, pending)
		})
		i.Superseded = slices.DeleteFunc(i.Superseded, func(p *skep.ComposePredecessor) bool {
			return !hasImageOf(report.GetComposePredecessors(), p)
		})
	})
	for _, phase := range []func(*Index) []*skep.VolumeClaim{
		func(x *Index) []*skep.VolumeClaim { return x.recover(tx.Snapshot, n, before) },
		func(x *Index) []*skep.VolumeClaim { return x.adopt(tx.Snapshot, n, r.claims) },
		func(x *Index) []*skep.VolumeClaim { return x.settled(tx.Snapshot) },
		func(x *Index) []*skep.VolumeClaim { return x.newlyDiscarded(tx.Snapshot) },
	} {
		put := phase(NewIndex(tx.Snapshot))
		err = cmp.Or(err, Writes{put: put[:min(len(put), maxWrites)]}.Apply(tx))
	}
	return err
}

// written reports whether a stamp would change nothing in the reported volumes.
func written(report *skep.VolumeReport, stamp *skep.VolumeStamp) bool {
	return !slices.ContainsFunc(recordsIn(report), func(v *skep.ReportedVolume) bool {
		next, applies := Stamped(v.Record, stamp)
		return v.Name == stamp.Volume && (v.Unreadable || applies && !proto.Equal(next, v.Record))
	})
}

// editInventory changes the inventory of a node that exists, and writes it only if it differs.
func editInventory(tx *store.Tx, nodeID string, edit func(*skep.NodeInventory)) error {
	old, _ := collection.Inventories().Get(tx.Snapshot, state.InventoryID(nodeID))
	next := cmp.Or(proto.CloneOf(old), &skep.NodeInventory{NodeId: nodeID})
	edit(next)
	if _, exists := tx.Nodes.Get(nodeID); !exists || proto.Equal(old, next) {
		return nil
	}
	return collection.Inventories().Put(tx, next)
}

// adopt returns the claims whose volumes n has reported for the first time, or for the first time since their
// service was created again. From then on, a deletion of the volume is no longer deliberate.
func (x *Index) adopt(s *store.Snapshot, n *api.Node, asked []*skep.VolumeClaim) []*skep.VolumeClaim {
	var adopted []*skep.VolumeClaim
	for _, then := range asked {
		c := x.current(then)
		if c == nil || generation(c) != generation(then) || x.nodeOf(s, c) != n {
			continue
		}
		v := x.Volume(n.GetId(), Copy{Claim: c, Node: n}.volume())
		if v == nil || v.Defined || createdAgain(v, c) {
			continue
		}
		next := edited(c)
		next.Seen, next.VolumeId, next.Discarded = true, v.GetRecord().GetId(), false
		if c.VolumeId == "" && c.DataId == "" && next.VolumeId != "" && swarmWasRestored(s) {
			next.LastKnown = &skep.DataSighting{Hostname: c.Hostname} // the volume may have a past that the swarm has forgotten
		}
		if svc, exists := s.Services.Named(c.Service); exists && svc.GetId() == then.ServiceId {
			next.ServiceId = then.ServiceId
		}
		if !proto.Equal(next, edited(c)) {
			adopted = append(adopted, next)
		}
	}
	return adopted
}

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
	elsewhere := c.Node != n

	inDoubt := InDoubt(claim) || c.State == Outdated
	if laterCopy := m.Generation > generation(claim); laterCopy && inDoubt {
		switch {
		case !elsewhere || c.State == Discarded:
		case x.failedOver(c, m, marked):
			record := leftOn(claim, marked)
			record.Lost = x.Gone(c)
			return []*skep.VolumeClaim{marked, record}
		case x.movedWithData(c, marked): // nothing was left behind, and the former node has its own marks
		case x.leavesUnmarked(s, c):
			return []*skep.VolumeClaim{marked, leftOn(claim, marked)}
		}
		return []*skep.VolumeClaim{marked}
	}

	// The slot stays where it is, and n turns out to have another copy that was once current.
	otherCopy := elsewhere && m.Generation != generation(claim) && m.LeftFor == ""
	firstSeen := markOf(before.Volume(n.GetId(), v.Name), claim).GetGeneration() != m.Generation
	if otherCopy && firstSeen && !x.leftOnNode(s, m.Source, n) {
		return []*skep.VolumeClaim{leftOn(marked, claim)}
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

// settled returns the claims whose doubt the reports have ended. After a restore, any node may have a later copy.
func (x *Index) settled(s *store.Snapshot) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	allHeard := len(x.Unheard(s)) == 0
	for _, c := range x.all() {
		h := x.CopyOf(s, c)
		noLaterCopy := allHeard || !FromBackup(c)
		if h.State == Unconfirmed && h.verified && noLaterCopy {
			next := rejoinedAs(s, h)
			next.Doubt = skep.VolumeClaim_NONE
			put = append(put, next)
		}
	}
	return put
}

// newlyDiscarded returns the claims of which only a report shows that their volumes were deleted on purpose. Without
// that report, their data would count as lost.
func (x *Index) newlyDiscarded(s *store.Snapshot) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	for _, c := range x.all() {
		if !c.Discarded && x.CopyOf(s, c).State == Discarded {
			next := edited(c)
			next.Discarded = true
			put = append(put, next)
		}
	}
	return put
}

// rejoinedAs returns the claim of h with the same data, on the node that its machine is now.
func rejoinedAs(s *store.Snapshot, h Copy) *skep.VolumeClaim {
	c := h.Claim
	next := claimOn(s, h.Node, Mount{Source: c.Source}, c)
	next.Seen, next.VolumeId, next.Generation = c.Seen, c.VolumeId, generation(c)
	next.ServiceId, next.Doubt, next.Recovered = c.ServiceId, c.Doubt, c.Recovered
	if c.Seen || h.verified || !h.rejoined() { // only a mark tells whether a machine that has joined again still has a folder
		next.DataId, next.LastKnown = c.DataId, c.LastKnown
	}
	return next
}

// AssumeAnswers lets the tasks in a fork of the store, which can ask no node, go by the reports that it has.
func AssumeAnswers(fork *store.Store) {
	for _, m := range Paired(fork.Read()) {
		_, _ = fork.Propose(func(tx *store.Tx) error { // the inventory was stored with this size before
			return editInventory(tx, m.Engine.GetId(), func(i *skep.NodeInventory) { i.Answered = math.MaxUint64 })
		})
	}
}
