package claims

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// maxWrites limits the claims that each phase of a [Request.Record] writes. The next report continues.
const maxWrites = 250

// Request asks one engine for its volumes. The zero values of its unexported fields make a request that
// changes nothing on the node.
type Request struct {
	NodeID string
	Stamps []*skep.VolumeStamp
	// Superseded names the Compose services, as PROJECT_SERVICE, whose old images the node must forget.
	Superseded []string
	// claims are the node's volume claims at the time of the request, so the report is newer than they are. ServiceId is
	// the ID that each claim's service had at that time.
	claims    []*skep.VolumeClaim
	releases  []*skep.VolumeStamp
	requested uint64
	// unknownGeneration is higher than every generation in claims. A claim with at least this generation is newer than
	// the request, so the report cannot contradict that claim: see reportPrecedes.
	unknownGeneration uint64
}

// Request returns the request that brings the records on n up to date, and answers the tasks that wait for it.
func (x *Index) Request(s *store.Snapshot, n *api.Node) Request {
	stored := x.Inventory(n.GetId())
	r := Request{NodeID: n.GetId(), releases: stored.GetReleases(), requested: stored.GetRequested(), unknownGeneration: 1}
	r.Stamps = append(stampsForMissingSwarmID(stored.GetReport()), r.releases...)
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
	r.Stamps = swarmOf(s).withSwarmID(r.Stamps)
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
		i.UnknownGeneration, i.Restored = r.unknownGeneration, false
		i.Report, i.Error, i.Answered = report, "", max(i.Answered, min(r.requested, i.Requested))
		i.Releases = slices.DeleteFunc(i.Releases, func(pending *skep.VolumeStamp) bool {
			sent := slices.ContainsFunc(r.releases, func(o *skep.VolumeStamp) bool { return proto.Equal(o, pending) })
			return sent && written(report, pending)
		})
		i.Superseded = slices.DeleteFunc(i.Superseded, func(p *skep.ComposePredecessor) bool {
			return !hasImageOf(report.GetComposePredecessors(), p)
		})
	})
	if err != nil {
		return err
	}
	for _, phase := range []func(*Index) []*skep.VolumeClaim{
		func(x *Index) []*skep.VolumeClaim { return x.recover(tx.Snapshot, n, before) },
		func(x *Index) []*skep.VolumeClaim { return x.firstWrites(tx.Snapshot, n, tx.Now()) },
		func(x *Index) []*skep.VolumeClaim { return x.adopt(tx.Snapshot, n, r.claims) },
		func(x *Index) []*skep.VolumeClaim { return x.settled(tx.Snapshot) },
		func(x *Index) []*skep.VolumeClaim { return x.raisedGenerations(tx.Snapshot, n) },
		func(x *Index) []*skep.VolumeClaim { return x.newlyDiscarded(tx.Snapshot) },
	} {
		put := phase(NewIndex(tx.Snapshot))
		writes := Writes{put: put[:min(len(put), maxWrites)]}
		if err := writes.Apply(tx); err != nil {
			return err
		}
	}
	x := NewIndex(tx.Snapshot)
	gone := append(x.goneProvisional(tx.Snapshot, n), x.emptiedImageVolumes(tx.Snapshot, n)...)
	return Writes{remove: gone[:min(len(gone), maxWrites)]}.Apply(tx)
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

// adopt returns updated claims for the requested volumes that n has reported: it sets Seen and VolumeId, so that later
// reports can detect a missing or replaced volume. If the service was created again, adopt also stores the new service
// ID. A deleted volume then counts as [Missing], and no longer as [Discarded].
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

// settled returns the claims whose doubt the reports have ended, or which a machine has confirmed under a new node ID.
// After a restore, the doubt lasts while any other node may have a later copy.
func (x *Index) settled(s *store.Snapshot) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	allHeard := len(x.Unheard(s)) == 0
	for _, c := range x.all() {
		h := x.CopyOf(s, c)
		if h.State != Unconfirmed || !h.verified {
			continue
		}
		next := rejoinedAs(s, h)
		noLaterCopy := allHeard || !FromBackup(c)
		if noLaterCopy {
			next.Doubt, next.UsedInDoubt = skep.VolumeClaim_NONE, false
			put = append(put, next)
		} else if h.rejoined() {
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
	next.UsedInDoubt = c.UsedInDoubt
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
