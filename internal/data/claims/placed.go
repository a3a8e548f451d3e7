package claims

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// SlotChanged brings the claims of a slot into line with its tasks.
func (x *Index) SlotChanged(s *store.Snapshot, serviceID string, slot uint64, now time.Time) Writes {
	svc, _ := s.Services.Get(serviceID)
	if svc == nil || model.IsGlobal(svc.GetSpec()) {
		return Writes{}
	}
	tasks := slices.DeleteFunc(slices.Collect(s.TasksInSlot(serviceID, slot)), func(t *api.Task) bool {
		return !occupiesNode(t)
	})
	slices.SortFunc(tasks, func(a, b *api.Task) int {
		return cmp.Or(compareBool(stopping(a), stopping(b)), model.ByCreation(a, b))
	})
	var u Writes
	decided := map[string]bool{}
	for _, t := range tasks {
		n, _ := s.Nodes.Get(t.GetNodeId())
		for _, m := range x.Mounts(s, svc, t) {
			written := slices.ContainsFunc(u.put, func(c *skep.VolumeClaim) bool { return c.Source == m.Source })
			decides := !decided[m.Source] || !written && x.replacesData(s, svc, t, m)
			// A task on a lost node claims nothing, so that an operator can release its claim.
			if decides && !model.NodeLost(n) && x.mayClaim(s, svc, t, m) && !x.awaitsMarks(s, svc, t, m) {
				x.claim(s, svc, t, m, now, &u)
			}
			decided[m.Source] = true
		}
	}
	return u
}

// awaitsMarks reports whether a new claim to m must be deferred until all paired nodes have reported. A restored state
// shows tasks as running that ended long ago. A new claim for such a task would outrank the current copy on an
// unreported node.
func (x *Index) awaitsMarks(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) bool {
	if isBind(m.Source) || x.own(svc, t, m) != nil || x.startsOrRuns(s, t, m) {
		return false
	}
	return len(x.Unheard(s)) > 0
}

// replacesData reports whether t is about to be prepared on the node that has lost the data of its slot. That
// creates the volume, so the loss is recorded although an older task of the slot has not stopped yet.
func (x *Index) replacesData(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) bool {
	own := x.own(svc, t, m)
	if own == nil || !justPlaced(t) {
		return false
	}
	h := x.CopyOf(s, own)
	return h.NodeID() == t.GetNodeId() && h.State.Contradicted()
}

// Placed returns the writes for t, which has just been given its node. A job that follows a service's claim neither
// moves that claim nor gets its own. If the job runs without that data, a record says so until the job next runs with
// the data.
func (x *Index) Placed(s *store.Snapshot, t *api.Task, now time.Time) Writes {
	u := x.SlotChanged(s, t.GetServiceId(), t.GetSlot(), now)
	svc, _ := s.Services.Get(t.GetServiceId())
	if !model.Job(svc.GetSpec()) {
		return u
	}
	n, _ := s.Nodes.Get(t.GetNodeId())
	hasData := func(h Copy) bool { return h.Node == n && !h.State.Contradicted() }
	here := func(c *skep.VolumeClaim) bool { return !ofJob(c) && hasData(x.CopyOf(s, c)) }
	for _, m := range x.Mounts(s, svc, t) {
		home, found := x.follow(s, svc, t, m)
		if !found || x.mayClaim(s, svc, t, m) {
			continue
		}
		record := leftAt(home, claimOn(s, n, m, keyOf(svc, t, m)))
		if hasData(home) || slices.ContainsFunc(slices.Collect(maps.Values(x.bySource[m.Source])), here) {
			u.remove = append(u.remove, record)
		} else {
			u.put = append(u.put, record)
		}
	}
	return u
}

// HasNewData reports whether t, which is about to be placed on its node, is the first to use some of its data there.
func (x *Index) HasNewData(s *store.Snapshot, t *api.Task) bool {
	svc, _ := s.Services.Get(t.GetServiceId())
	n, _ := s.Nodes.Get(t.GetNodeId())
	return slices.ContainsFunc(x.Mounts(s, svc, t), func(m Mount) bool {
		if own := x.own(svc, t, m); own != nil {
			if c := x.CopyOf(s, own); c.Node == n {
				return c.State.Contradicted()
			}
		}
		return x.Volume(n.GetId(), m.NameOn(n)) == nil
	})
}

func stopping(t *api.Task) bool { return !model.Wanted(t.GetDesiredState()) }

// mayClaim reports whether the node of t decides the claim of its slot to m.
func (x *Index) mayClaim(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) bool {
	own := x.own(svc, t, m)
	if stopping(t) && own != nil {
		return false // it only seeds a missing claim
	}
	if own.GetRecovered() && !unstarted(t) && !x.startsOrRuns(s, t, m) {
		return false // a restored swarm has tasks that ended long ago
	}
	if svc.GetSpec().GetReplicatedJob() == nil {
		return true
	}
	sharedByParallelTasks := IsParallelJob(svc) && !m.perSlot
	if sharedByParallelTasks || state.IsOneOff(svc.GetSpec()) {
		return false
	}
	followed, found := x.follow(s, svc, t, m)
	return !found || followed.Claim == own
}

func justPlaced(t *api.Task) bool { return t.GetStatus().GetState() == api.TaskState_ASSIGNED }

// unstarted reports whether the node of t has yet to start it. [SwarmRestored] stops such tasks, so a wanted one is not
// from a backup.
func unstarted(t *api.Task) bool { return t.GetStatus().GetState() <= api.TaskState_READY }

// startsOrRuns reports whether t is certain to use the volume that its node has for m now.
func (x *Index) startsOrRuns(s *store.Snapshot, t *api.Task, m Mount) bool {
	n, _ := s.Nodes.Get(t.GetNodeId())
	return justPlaced(t) || x.runsWith(n, t, m)
}

// claim adds the writes that put the claim to m on the node of t.
func (x *Index) claim(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount, now time.Time, u *Writes) {
	n, _ := s.Nodes.Get(t.GetNodeId())
	own := x.own(svc, t, m)
	var from Copy
	if own != nil {
		from = x.CopyOf(s, own)
	}
	if own != nil && x.staysOn(s, t, m, from) {
		keep(s, t, from, u)
		if from.rejoined() {
			x.removeJobClaims(s, svc, m, n, u)
		}
		return
	}
	unclaimed := own == nil || from.State == Discarded
	if unclaimed && justPlaced(t) {
		from = x.expected(s, svc, t, m)
	}

	next := x.newClaim(s, n, m, keyOf(svc, t, m), now)
	next.ServiceId = svc.GetId()
	diverged := from.Node != n && x.diverges(own, t) && !choseLeaveBehind(svc)
	if diverged { // with the same generation on two nodes, the claim is ambiguous until an operator decides
		next.Generation = generation(own)
		next.Recovered, next.Doubt = true, own.Doubt
	}
	succeedsJob := from.Node == n && from.verified && ofJob(from.Claim)
	if succeedsJob && (from.Claim.DataId != "" || Uncompared(from.Claim)) {
		keepIdentity(next, from.Claim)
	}
	u.put = append(u.put, next)
	u.remove = append(u.remove, leftOn(next, next))
	x.removeJobClaims(s, svc, m, n, u)

	hadData := from.Claim != nil && from.State != Discarded
	hasThatData := from.Node == n && !from.State.Contradicted()
	if diverged || !hadData || hasThatData {
		return
	}
	u.put = append(u.put, leftAt(from, next))
	if from.Claim == own && !ofJob(next) && follows(svc, m) {
		x.reassignDormant(s, own, n, m, now, u)
	}
}

// staysOn reports whether t uses the copy c that its slot claims.
func (x *Index) staysOn(s *store.Snapshot, t *api.Task, m Mount, c Copy) bool {
	if n, _ := s.Nodes.Get(t.GetNodeId()); c.Node != n {
		return false
	}
	svc, _ := s.Services.Get(t.GetServiceId())
	policyChooses := justPlaced(t) && choseLeaveBehind(svc)
	if c.State == Ambiguous && !policyChooses {
		return true
	}
	return !c.State.Contradicted() || !x.startsOrRuns(s, t, m)
}

// reassignDormant adds the writes that reassign the dormant claims to n, if they share the volume of oldClaim, whose slot
// has failed over to n. No data is copied.
func (x *Index) reassignDormant(s *store.Snapshot, oldClaim *skep.VolumeClaim, n *api.Node, m Mount, now time.Time, u *Writes) {
	for _, id := range slices.Sorted(maps.Keys(x.bySource[m.Source])) {
		if c := x.bySource[m.Source][id]; c != oldClaim && c.NodeId == oldClaim.NodeId && x.dormant(s, c) {
			u.put = append(u.put, x.newClaim(s, n, m, c, now))
		}
	}
}

// diverges reports whether t has kept running on an old copy while its slot used a newer copy, which slotClaim names on
// another node. That happens if the node of t was cut off, and a restore of the swarm has brought the task back.
func (x *Index) diverges(slotClaim *skep.VolumeClaim, t *api.Task) bool {
	return slotClaim.GetRecovered() && !unstarted(t) && markOf(x.Volume(slotClaim.NodeId, slotClaim.Volume), slotClaim) != nil
}

// keep adds the write that a claim needs if t uses it again, with the same data. The generation stays, so a start never
// makes an unconfirmed copy outrank a later one on a node that has yet to report.
func keep(s *store.Snapshot, t *api.Task, h Copy, u *Writes) {
	c := h.Claim
	firstUseInDoubt := FromBackup(c) && justPlaced(t) && !c.UsedInDoubt
	sameService := c.ServiceId == t.GetServiceId() || c.ServiceId == "" && !c.Seen
	upToDate := sameService && !firstUseInDoubt && !h.rejoined() && !c.Recovered
	if upToDate || h.State.Contradicted() {
		return
	}
	next := rejoinedAs(s, h)
	next.ServiceId, next.Recovered, next.Doubt = t.GetServiceId(), false, h.doubt()
	next.UsedInDoubt = c.UsedInDoubt || firstUseInDoubt
	u.put = append(u.put, next)
}

// expected returns where a slot without a claim has its data for m. The result is zero if there is none.
func (x *Index) expected(s *store.Snapshot, svc *api.Service, t *api.Task, m Mount) Copy {
	if h, found := x.follow(s, svc, t, m); found {
		return h
	}
	if homes := x.find(s, svc, t, []Mount{m}, t.GetNodeId()); len(homes) > 0 {
		return homes[0].Copy
	}
	return Copy{}
}

// removeJobClaims adds the deletion of the claims of jobs that filled a volume on n, once a service claims that volume.
func (x *Index) removeJobClaims(s *store.Snapshot, svc *api.Service, m Mount, n *api.Node, u *Writes) {
	if model.Job(svc.GetSpec()) || !follows(svc, m) {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(x.bySource[m.Source])) {
		if c := x.bySource[m.Source][id]; ofJob(c) && x.nodeOf(s, c) == n {
			u.remove = append(u.remove, c)
		}
	}
}

// newClaim returns the claim of the slot of key to another copy of its data.
func (x *Index) newClaim(s *store.Snapshot, n *api.Node, m Mount, key *skep.VolumeClaim, now time.Time) *skep.VolumeClaim {
	next := claimOn(s, n, m, key)
	next.ServiceId, next.Generation = key.ServiceId, x.nextGeneration(next, now)
	return next
}

// claimOn returns the claim of the slot of key to m on node n.
func claimOn(s *store.Snapshot, n *api.Node, m Mount, key *skep.VolumeClaim) *skep.VolumeClaim {
	return &skep.VolumeClaim{
		Source: m.Source, Service: key.Service, Slot: key.Slot, Volume: m.NameOn(n),
		NodeId: n.GetId(), Hostname: state.NodeName(n), NodeAddr: n.GetStatus().GetAddr(),
		SwarmdId: pair.MachineOf(s.Nodes.Get, n).Swarmd.GetId(),
	}
}

// dormant reports whether c belongs to a single replica that is not meant to run: the replica has completed, as a
// database migration does, or its service was removed or scaled to 0. Its next run needs the current data of the
// services that share the volume. The result is false for a job, and for a service that [WaitsForData].
func (x *Index) dormant(s *store.Snapshot, c *skep.VolumeClaim) bool {
	svc, _ := s.Services.Named(c.Service)
	if ofJob(c) || WaitsForData(s, svc) {
		return false
	}
	if svc.GetSpec().GetReplicated().GetReplicas() == 0 {
		return !slices.ContainsFunc(slices.Collect(maps.Values(x.bySource[c.Source])), func(o *skep.VolumeClaim) bool {
			return o.Service == c.Service && o.Slot != c.Slot
		})
	}
	tasks := slices.Collect(s.TasksInSlot(svc.GetId(), c.Slot))
	if !HasOneReplica(svc) || len(tasks) == 0 {
		return false
	}
	last := slices.MaxFunc(tasks, model.ByCreation)
	return last.GetStatus().GetState() == api.TaskState_COMPLETE && model.EndedByItself(last)
}

// leftOn returns the record that the slot of newClaim has left a copy on the node of oldClaim.
func leftOn(oldClaim, newClaim *skep.VolumeClaim) *skep.VolumeClaim {
	return &skep.VolumeClaim{
		State: skep.VolumeClaim_LEFT_BEHIND, Source: newClaim.Source, Service: newClaim.Service, Slot: newClaim.Slot,
		Volume: oldClaim.Volume, NodeId: oldClaim.NodeId, Hostname: oldClaim.Hostname,
		NodeAddr: oldClaim.NodeAddr, SwarmdId: oldClaim.SwarmdId, VolumeId: oldClaim.VolumeId, Generation: generation(oldClaim),
		DataId:        oldClaim.DataId,
		MovedToNodeId: newClaim.NodeId, MovedToHostname: newClaim.Hostname,
	}
}

// leftAt returns the record that the slot of newClaim has started without the data of h.
func leftAt(h Copy, newClaim *skep.VolumeClaim) *skep.VolumeClaim {
	record := leftOn(h.Claim, newClaim)
	record.Lost = h.State.Contradicted()
	return record
}
