package claims

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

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
	// claims were there before the request was sent, so the report is not older than they are. Each has the ID that
	// its service had then.
	claims    []*skep.VolumeClaim
	releases  []*skep.VolumeStamp
	requested uint64
}

// Request returns the request that brings the records on n up to date, and answers the tasks that wait for it.
func (x *Index) Request(s *store.Snapshot, n *api.Node) Request {
	stored := x.Inventory(n.GetId())
	r := Request{NodeID: n.GetId(), releases: stored.GetReleases(), requested: stored.GetRequested()}
	r.Stamps = slices.Clone(r.releases)
	for _, c := range x.all() {
		if isBind(c.Source) || x.nodeOf(s, c) != n {
			continue
		}
		stamp := &skep.VolumeStamp{Volume: Home{Claim: c, Node: n}.volume(), VolumeId: c.VolumeId}
		if !ofJob(c) { // its claim ends when a service takes over, and must not come back
			stamp.Mark = markFor(c)
		}
		asked := edited(c)
		svc, _ := s.Services.Named(c.Service)
		asked.ServiceId = svc.GetId()
		r.Stamps, r.claims = append(r.Stamps, stamp), append(r.claims, asked)
	}
	for _, v := range stored.GetReport().GetVolumes() {
		for _, m := range v.GetRecord().GetMarks() {
			if c := x.current(keyFor(m)); m.LeftFor == "" && generation(c) > m.Generation && x.nodeOf(s, c) != n {
				m = proto.CloneOf(m)
				m.LeftFor = c.Hostname
				r.Stamps = append(r.Stamps, &skep.VolumeStamp{Volume: v.Name, VolumeId: v.Record.Id, Mark: m})
			}
		}
	}
	return r
}

// all returns the claims that decide placement, in a fixed order.
func (x *Index) all() []*skep.VolumeClaim {
	var claims []*skep.VolumeClaim
	for _, byID := range x.bySource {
		claims = slices.AppendSeq(claims, maps.Values(byID))
	}
	slices.SortFunc(claims, compareClaims)
	return claims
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
	err := editInventory(tx, r.NodeID, func(i *skep.NodeInventory) {
		i.Report, i.Error, i.Answered = report, "", max(i.Answered, min(r.requested, i.Requested))
		i.Releases = slices.DeleteFunc(i.Releases, func(pending *skep.VolumeStamp) bool {
			sent := slices.ContainsFunc(r.releases, func(o *skep.VolumeStamp) bool { return proto.Equal(o, pending) })
			return sent && written(report, pending)
		})
	})
	for _, phase := range []func(*Index) []*skep.VolumeClaim{
		func(x *Index) []*skep.VolumeClaim { return x.recover(tx.Snapshot, n, before) },
		func(x *Index) []*skep.VolumeClaim { return x.adopt(tx.Snapshot, n, r.claims) },
		func(x *Index) []*skep.VolumeClaim { return x.confirmed(tx.Snapshot) },
		func(x *Index) []*skep.VolumeClaim { return x.newlyDiscarded(tx.Snapshot) },
	} {
		claims := phase(NewIndex(tx.Snapshot))
		for _, c := range claims[:min(len(claims), maxWrites)] {
			err = cmp.Or(err, collection.VolumeClaims().Put(tx, c))
		}
	}
	return err
}

// written reports whether a stamp would change nothing in the reported volumes.
func written(report *skep.VolumeReport, stamp *skep.VolumeStamp) bool {
	return !slices.ContainsFunc(report.GetVolumes(), func(v *skep.ReportedVolume) bool {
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
		v := x.Volume(n.GetId(), Home{Claim: c, Node: n}.volume())
		if v == nil || v.Defined || c.VolumeId != "" && c.VolumeId != v.GetRecord().GetId() {
			continue
		}
		next := edited(c)
		next.Seen, next.VolumeId, next.Discarded = true, v.GetRecord().GetId(), false
		if svc, exists := s.Services.Named(c.Service); exists && svc.GetId() == then.ServiceId {
			next.ServiceId = then.ServiceId
		}
		if !proto.Equal(next, edited(c)) {
			adopted = append(adopted, next)
		}
	}
	return adopted
}

// recover returns the claims and records that the marks on n call for: they outlast a restore of the swarm. A node
// can take a claim from another one only if that claim is in doubt.
func (x *Index) recover(s *store.Snapshot, n *api.Node, before *Index) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	for _, reported := range x.Inventory(n.GetId()).GetReport().GetVolumes() {
		v := x.Volume(n.GetId(), reported.Name)
		for _, m := range v.GetRecord().GetMarks() {
			marked := claimOn(s, n, Mount{Source: m.Source}, keyFor(m))
			if m.Released || m.Slot == 0 || marked.Volume != v.Name {
				continue
			}
			svc, _ := s.Services.Named(m.Service)
			marked.Seen, marked.VolumeId, marked.Generation = true, v.Record.Id, m.Generation
			marked.ServiceId, marked.Recovered, marked.Doubt = svc.GetId(), true, skep.VolumeClaim_RESTORED
			c := x.current(marked)
			if c == nil {
				put = append(put, marked)
				continue
			}
			h := x.HomeOf(s, c)
			inDoubt := c.Doubt == skep.VolumeClaim_RESTORED || c.Recovered || h.Check == skep.VolumeClaim_OUTDATED
			news := markOf(before.Volume(n.GetId(), v.Name), c).GetGeneration() != m.Generation
			switch {
			case m.Generation > generation(c) && inDoubt:
				put = append(put, marked)
				if h.Node != n && h.Check != skep.VolumeClaim_DISCARDED && x.leavesUnmarked(s, h) {
					put = append(put, leftOn(c, marked))
				}
			case m.Generation != generation(c) && h.Node != n && m.LeftFor == "" && news && !x.leftOnNode(s, m.Source, n):
				put = append(put, leftOn(marked, c))
			}
		}
	}
	return put
}

// leavesUnmarked reports whether the data of h, which its slot has left, needs a record now. If its node reports
// later, it gets one then, unless it is marked as outdated or gone.
func (x *Index) leavesUnmarked(s *store.Snapshot, h Home) bool {
	if h.Node == nil || !pair.MachineOf(s.Nodes.Get, h.Node).Paired() {
		return true
	}
	gone := h.Check == skep.VolumeClaim_REPLACED || h.Check == skep.VolumeClaim_OUTDATED
	return !gone && x.Volume(h.NodeID(), h.volume()) != nil
}

// confirmed returns the claims whose doubt the reports have ended. After a restore, any node may have a later copy.
func (x *Index) confirmed(s *store.Snapshot) []*skep.VolumeClaim {
	var put []*skep.VolumeClaim
	allHeard := len(x.Unheard(s)) == 0
	for _, c := range x.all() {
		h := x.HomeOf(s, c)
		if h.Doubt() != skep.VolumeClaim_NONE && h.Check == skep.VolumeClaim_VERIFIED &&
			(allHeard || c.Doubt != skep.VolumeClaim_RESTORED) {
			next := rejoinedAs(s, h.Node, c)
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
		if !c.Discarded && x.HomeOf(s, c).Check == skep.VolumeClaim_DISCARDED {
			next := edited(c)
			next.Discarded = true
			put = append(put, next)
		}
	}
	return put
}

// Doubt returns why the claim of h needs confirmation.
func (h Home) Doubt() skep.VolumeClaim_Doubt {
	if h.Claim.Doubt == skep.VolumeClaim_NONE && h.rejoined() {
		return skep.VolumeClaim_REJOINED
	}
	return h.Claim.Doubt
}

// rejoinedAs returns c with the same data on n, which is its machine.
func rejoinedAs(s *store.Snapshot, n *api.Node, c *skep.VolumeClaim) *skep.VolumeClaim {
	next := claimOn(s, n, Mount{Source: c.Source}, c)
	next.Seen, next.VolumeId, next.Generation = c.Seen, c.VolumeId, generation(c)
	next.ServiceId, next.Doubt, next.Recovered = c.ServiceId, c.Doubt, c.Recovered
	if c.Seen || next.NodeId == c.NodeId { // nothing tells whether a machine that has joined again still has a folder
		next.DataId = c.DataId
	}
	return next
}

// MovedTo returns c as a claim to the volume that n has now, whose contents become the current copy.
func MovedTo(s *store.Snapshot, c *skep.VolumeClaim, n *api.Node, now time.Time) *skep.VolumeClaim {
	next := claimOn(s, n, Mount{Source: c.Source}, c)
	svc, _ := s.Services.Named(c.Service)
	next.Seen, next.ServiceId, next.Generation = true, svc.GetId(), NewIndex(s).nextGeneration(next, now)
	return next
}

// Release deletes claims and records, and has the nodes note that, so that no report brings them back. A claim
// that is not stored releases the volume that was found for it.
func Release(tx *store.Tx, claims []*skep.VolumeClaim) error {
	x := NewIndex(tx.Snapshot)
	stamps := map[string][]*skep.VolumeStamp{}
	for _, c := range claims {
		if _, err := collection.VolumeClaims().Remove(tx, state.VolumeClaimID(c)); err != nil {
			return err
		}
		if c.Lost || isBind(c.Source) {
			continue
		}
		h, mark := x.HomeOf(tx.Snapshot, c), markFor(c)
		if mark.Released = true; LeftBehind(c) {
			mark.Generation, mark.LeftFor = c.Generation, c.MovedToHostname
		}
		if h.Node != nil && pair.MachineOf(tx.Nodes.Get, h.Node).Paired() {
			stamps[h.NodeID()] = append(stamps[h.NodeID()], &skep.VolumeStamp{Volume: h.volume(), VolumeId: c.VolumeId, Mark: mark})
		}
		for id, i := range x.inventories { // or an earlier copy would take the place of the claim
			v := i.volumes[c.Volume]
			if m := proto.CloneOf(markOf(v, c)); m != nil && !m.Released && !LeftBehind(c) && m.Generation < mark.Generation {
				m.Released = true
				stamps[id] = append(stamps[id], &skep.VolumeStamp{Volume: v.Name, VolumeId: v.Record.Id, Mark: m})
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(stamps)) {
		if err := editInventory(tx, id, func(i *skep.NodeInventory) { i.Releases = withReleases(i.Releases, stamps[id]) }); err != nil {
			return err
		}
	}
	return nil
}

// withReleases keeps the latest releases, because a node that cannot write its records never takes any.
func withReleases(pending, added []*skep.VolumeStamp) []*skep.VolumeStamp {
	const limit = 1000
	all := slices.Concat(pending, added)
	return all[max(0, len(all)-limit):]
}

// Restored returns the state in a backup as a swarm must start with it: its reports are void, and its claims may
// be outdated.
func Restored(s *store.Snapshot, now time.Time) (*store.Snapshot, error) {
	fork := store.NewFork(s, store.Config{Now: func() time.Time { return now }})
	var writes []func(*store.Tx) error
	for _, i := range collection.Inventories().All(s) {
		i.Report, i.Error = nil, ""
		writes = append(writes, func(tx *store.Tx) error { return collection.Inventories().Put(tx, i) })
	}
	x := NewIndex(s)
	for _, c := range x.all() {
		discarded := x.HomeOf(s, c).Check == skep.VolumeClaim_DISCARDED
		c = edited(c)
		c.Doubt, c.Discarded = skep.VolumeClaim_RESTORED, discarded
		writes = append(writes, func(tx *store.Tx) error { return collection.VolumeClaims().Put(tx, c) })
	}
	for t := range s.Tasks.All() {
		// An engine would prepare or start such a task, with whatever volume it has by now.
		due := occupiesNode(t) && unstarted(t) && !stopping(t)
		if svc, _ := s.Services.Get(t.GetServiceId()); due && len(Mounts(svc, t)) > 0 {
			t = proto.CloneOf(t)
			t.DesiredState = api.TaskState_SHUTDOWN
			writes = append(writes, func(tx *store.Tx) error { return tx.Update(t) })
		}
	}
	for _, write := range writes {
		if _, err := fork.Propose(write); err != nil {
			return nil, err
		}
	}
	return fork.Read(), nil
}

// AssumeAnswers lets the tasks in a fork of the store, which can ask no node, go by the reports that it has.
func AssumeAnswers(fork *store.Store) {
	for _, m := range Paired(fork.Read()) {
		_, _ = fork.Propose(func(tx *store.Tx) error { // the inventory was stored with this size before
			return editInventory(tx, m.Engine.GetId(), func(i *skep.NodeInventory) { i.Answered = math.MaxUint64 })
		})
	}
}
