package datasim

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// slot is the data of one replica in one volume.
type slot struct {
	service string
	number  uint64
	volume  string
}

// datum is the latest write of a slot.
type datum struct {
	write     int
	in        *volume
	serviceID string
	// engine is the node on which it was last written or reported.
	engine string
	// reported is set once the leader has recorded a report that was taken while the slot's task ran on this copy.
	reported bool
	// forgotten is set if the swarm was restored from a backup that is older than the slot's coming to this copy.
	forgotten bool
	// diverged is set if a restore has brought back a task of the slot that still runs on another copy. See also hasUnheardRival.
	diverged bool
	// joinedLate is set if it was forgotten, and its machine joined only after the reports had settled the slot's claim.
	joinedLate bool
}

// assignment is what the swarm could know when it assigned a task.
type assignment struct {
	// required holds the data without which the task must not start unnoticed.
	required map[slot]*datum
	held     bool
	// leaves holds the data that the slot leaves once the task takes over, which a staged one does only later.
	leaves []slot
}

func (w *world) slots() []slot {
	return slices.SortedFunc(maps.Keys(w.data), func(a, b slot) int {
		return cmp.Or(strings.Compare(a.service, b.service), cmp.Compare(a.number, b.number), strings.Compare(a.volume, b.volume))
	})
}

// dataOn returns the data on m that a claim names.
func (w *world) dataOn(m *machine) []*datum {
	var data []*datum
	for _, c := range claims.List(w.Store.Read()) {
		d := w.data[slot{c.Service, c.Slot, c.Volume}]
		if d != nil && d.in.machine == m && c.Hostname == m.name && !claims.StateOf(c).Left() && !claims.StateOf(c).Contradicted() {
			data = append(data, d)
		}
	}
	return data
}

// couldKnow reports whether the swarm has had the means to keep a task on m from starting without d. It has not if
// the volume was never reported, if m sent no report, or if a restore has made it forget the volume and the machine
// with that volume cannot tell.
func (w *world) couldKnow(d *datum, m *machine) bool {
	return d.reported && w.reports(m) && !m.lastAskFailed && !d.forgotten
}

// noteLateJoin marks the forgotten data on m, which is about to join, whose slot has a settled claim on another machine.
// The slot may have written there since, so the swarm cannot prefer the copy on m.
func (w *world) noteLateJoin(m *machine) {
	for _, c := range claims.List(w.Store.Read()) {
		d := w.data[slot{c.Service, c.Slot, c.Volume}]
		forgottenHere := d != nil && d.forgotten && d.in.machine == m
		settled := !claims.StateOf(c).Left() && !claims.FromBackup(c) && !c.Recovered
		if forgottenHere && settled && c.Hostname != m.name {
			d.joinedLate = true
		}
	}
}

// noteAssignments records what is required of the tasks that the loops have just assigned.
func (w *world) noteAssignments(s *store.Snapshot) {
	for t := range s.Tasks.All() {
		m := w.machineOf(t.NodeId)
		svc, _ := s.Services.Get(t.ServiceId)
		if w.placements[t.Id] != nil || m == nil || svc == nil {
			continue
		}
		p := &assignment{required: map[slot]*datum{}, held: policyOf(svc) == state.LocalDataHold}
		w.placements[t.Id] = p
		for _, mount := range t.Spec.GetContainer().GetMounts() {
			at := slot{store.NameOf(svc), t.Slot, mount.Source}
			w.checkNotOutdated(s, t, at, m.volumes[mount.Source])
			if model.Job(svc.Spec) {
				at = slot{sharedBy, 1, mount.Source}
				owner, _ := s.Services.Named(sharedBy)
				p.held = policyOf(owner) == state.LocalDataHold && policyOf(svc) != state.LocalDataMove
			}
			d := w.data[at]
			if d == nil {
				continue
			}
			p.held = p.held && !d.joinedLate // it is left behind, which must be recorded
			required := !w.raced[t.Id] && w.requires(s, at, d, m)
			if required {
				p.required[at] = d
			}
			if !model.Job(svc.Spec) && d.in.machine != m && (!required || !p.held) {
				p.leaves = append(p.leaves, at)
			}
		}
	}
	for t := range s.Tasks.All() {
		p := w.placements[t.Id]
		if old, _ := s.Tasks.Get(state.StagedFor(t)); p == nil || old != nil && model.Wanted(old.DesiredState) || !model.Wanted(t.DesiredState) {
			continue
		}
		for _, at := range p.leaves {
			w.checkReported(s, t, at, p.required[at] != nil)
			delete(w.data, at) // the slot has left that data, whatever its policy is later
		}
		p.leaves = nil
	}
}

// checkNotOutdated checks that a new replica is not placed on v if that is an outdated copy of another one's data.
// A slot that fails over has a record of the data that it has left.
func (w *world) checkNotOutdated(s *store.Snapshot, t *api.Task, at slot, v *volume) {
	if v == nil || len(v.outdatedFor) == 0 || t.JobIteration != nil || t.Status.State < api.TaskState_ASSIGNED {
		return
	}
	leftData := func(c *skep.VolumeClaim) bool { return claims.StateOf(c).Left() && c.Volume == at.volume && !c.Copied }
	if !slices.Contains(v.outdatedFor, at) && w.data[at] == nil && !slices.ContainsFunc(claims.List(s), leftData) {
		w.Fatalf("task %s goes to %s, whose volume is an outdated copy of %v", t.Id, t.NodeId, v.outdatedFor)
	}
	v.outdatedFor = nil
}

// checkReported checks that there is a record of a task that goes without the data of a slot, if one is required.
func (w *world) checkReported(s *store.Snapshot, t *api.Task, at slot, required bool) {
	reported := func(r *skep.VolumeClaim) bool { return claims.StateOf(r).Left() && r.Volume == at.volume }
	if required && !slices.ContainsFunc(claims.List(s), reported) {
		w.Fatalf("task %s goes to %s without the data of %v, and no record says so", t.Id, t.NodeId, at)
	}
}

// requires reports whether a task that is placed on m now needs d.
func (w *world) requires(s *store.Snapshot, at slot, d *datum, m *machine) bool {
	svc, _ := s.Services.Named(at.service)
	deliberate := d.in.deleted && svc.GetId() != d.serviceID
	if deliberate {
		return false
	}
	if d.forgotten && d.reported && d.in.machine != nil && w.reports(d.in.machine) && !d.in.machine.lastAskFailed {
		return w.reports(m) && !m.lastAskFailed // the scheduler had to ask that machine first
	}
	return w.couldKnow(d, m)
}

func policyOf(svc *api.Service) state.LocalDataPolicy {
	return state.LocalDataPolicyOf(svc.GetSpec().GetAnnotations())
}

// noteDeletion excuses the tasks for which a volume on m is deleted between its report and their preparation.
func (w *world) noteDeletion(m *machine) {
	s := w.Store.Read()
	x := claims.NewIndex(s)
	asking := slices.ContainsFunc(w.machines, func(o *machine) bool {
		return w.connected(o) && x.Inventory(o.id).GetAnswered() < x.Inventory(o.id).GetRequested()
	})
	for t := range s.Tasks.All() {
		if p := w.placements[t.Id]; p != nil && t.NodeId == m.id {
			clear(p.required)
		} else if t.NodeId == "" && (asking || w.unsettled) {
			w.raced[t.Id] = true
		}
	}
}

// forget ends the checks of the data that c claims, because the operator has decided about it. A released record
// may have been that of a task that has yet to start.
func (w *world) forget(c *skep.VolumeClaim) {
	w.forgetOutdated(c.Volume)
	if !claims.StateOf(c).Left() {
		delete(w.data, slot{c.Service, c.Slot, c.Volume})
		return
	}
	for _, p := range w.placements {
		if !p.held {
			clear(p.required)
		}
	}
}

// forgetOutdated ends the checks of the outdated copies of some volumes.
func (w *world) forgetOutdated(volumes ...string) {
	for _, m := range w.machines {
		for _, name := range volumes {
			if v := m.volumes[name]; v != nil {
				v.outdatedFor = nil
			}
		}
	}
}

// started checks the volumes with which a task starts, and writes to them.
func (w *world) started(t *api.Task, c *container) {
	s := w.Store.Read()
	svc, _ := s.Services.Get(t.ServiceId)
	for _, v := range c.volumes {
		for _, at := range w.slots() {
			d := w.placements[t.Id].requiredOf(at)
			if at.volume != v.name || d == nil || d != w.data[at] || v.writes[d.write] {
				continue
			}
			if w.placements[t.Id].held {
				w.Fatalf("task %s starts on %s without the data of %v, although the policy is hold", t.Id, t.NodeId, at)
			}
			w.checkReported(s, t, at, true)
		}
		if svc.GetSpec().GetReplicated() != nil && writes(t, v.name) {
			w.write(slot{store.NameOf(svc), t.Slot, v.name}, v, t)
		}
	}
}

func (p *assignment) requiredOf(at slot) *datum {
	if p == nil {
		return nil
	}
	return p.required[at]
}

func (w *world) write(at slot, v *volume, t *api.Task) {
	w.writes++
	v.writes[w.writes] = true
	d := w.data[at]
	if d == nil || d.in != v {
		d = &datum{in: v}
		w.data[at] = d
	}
	d.write, d.serviceID = w.writes, t.ServiceId
	d.diverged = d.diverged || w.hasUnheardRival(v)
}

// runsOnOtherCopy reports whether a task of a slot in s has a running container with another copy than that of d.
func (w *world) runsOnOtherCopy(s *store.Snapshot, at slot, d *datum) bool {
	svc, _ := s.Services.Named(at.service)
	for t := range s.TasksInSlot(svc.GetId(), at.number) {
		if m := w.machineOf(t.NodeId); m != nil && m != d.in.machine && m.containers[t.Id] != nil && m.containers[t.Id].running {
			return true
		}
	}
	return false
}

// onlyRivalIsMarked reports whether no swarmd has seen d, and another machine has a copy with a mark of that volume. Once a
// restore has dropped the claim of d, nothing shows that d is the later one.
func (w *world) onlyRivalIsMarked(d *datum) bool {
	if d.in.machine == nil || idOf(d.in.machine, d.in.name) != "" {
		return false
	}
	return slices.ContainsFunc(w.machines, func(m *machine) bool { return idOf(m, d.in.name) != "" })
}

// checkNoWrongHold checks that no replica waits although its data is at hand. The world must be quiet.
func (w *world) checkNoWrongHold() {
	s := w.Store.Read()
	for _, at := range w.slots() {
		d, m := w.data[at], w.data[at].in.machine
		svc, exists := s.Services.Named(at.service)
		if !exists || m == nil || !w.couldKnow(d, m) || d.diverged {
			continue
		}
		if w.forkedAfterRestore(at, d) {
			continue
		}
		n, _ := s.Nodes.Get(m.id)
		for t := range s.TasksInSlot(svc.Id, at.number) {
			if t.NodeId == "" && model.Wanted(t.DesiredState) && n.Spec.Availability == api.NodeSpec_ACTIVE {
				w.Fatalf("task %s waits although its data is on %s: %s", t.Id, m.id, t.Status.Err)
			}
		}
	}
}

// forkedAfterRestore reports whether a slot has written d to an unconfirmed copy, and another machine has turned out to have
// writes that this copy lacks. Either choice loses some, so the operator must make it.
func (w *world) forkedAfterRestore(at slot, d *datum) bool {
	usedInDoubt := func(c *skep.VolumeClaim) bool { return c.UsedInDoubt && at == slot{c.Service, c.Slot, c.Volume} }
	if !slices.ContainsFunc(claims.List(w.Store.Read()), usedInDoubt) {
		return false
	}
	for _, m := range w.machines {
		if other := m.volumes[at.volume]; other != nil && other.hasWritesBeyond(d.in) {
			return true
		}
	}
	return false
}

// checkAllRun checks that every replica runs.
func (w *world) checkAllRun() {
	s := w.Store.Read()
	for svc := range s.Services.All() {
		var running uint64
		for t := range s.TasksOf(svc.Id) {
			if t.Status.State == api.TaskState_RUNNING && model.Wanted(t.DesiredState) {
				running++
			}
		}
		if want := svc.Spec.GetReplicated().GetReplicas(); running < want {
			w.Fatalf("%d of %d replicas of %s run", running, want, svc.Id)
		}
	}
}
