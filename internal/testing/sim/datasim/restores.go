package datasim

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backupserver"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restore"
	"skep/internal/data/claims"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// restorer stands in for the repository and for the nodes' side of a restore. The mover runs its effects.
type restorer struct {
	w *world
	repository
	server   *restore.Server
	attempts map[string]*attempt // by the ID of the restore
	// awaited holds the slots whose data was lost with all machines, and has been neither restored nor released.
	awaited map[slot]bool
}

// attempt is what one restore has done to the machines.
type attempt struct {
	// slots holds the replicas for which it was planned.
	slots  []slot
	stages map[string]*stage // by volume
	// committed and judged are set once its record has been seen to say that it has restored, and that it has ended.
	committed, judged bool
}

// stage is a fetched snapshot.
type stage struct {
	writes map[int]bool
	// marker is one more write, which tells the restored data from every other copy.
	marker int
	// in is the volume that has received it, and replaced is set if that had data.
	in       *volume
	replaced bool
	// former is what that volume had.
	former map[int]bool
}

func newRestorer(w *world) *restorer {
	rs := &restorer{w: w, repository: newRepository(), attempts: map[string]*attempt{}, awaited: map[slot]bool{}}
	ids := 0
	rs.server = &restore.Server{
		Restorer:  &restore.Restorer{Ask: rs.ask},
		Current:   func(ctx context.Context) (*store.Snapshot, error) { return w.mover.server.Current(ctx) },
		Snapshots: func(context.Context) ([]*skep.BackupSnapshot, error) { return slices.Clone(rs.snapshots), nil },
		LatestManifest: func(context.Context) ([]*skep.BackupSnapshot, *skep.BackupManifest, error) {
			return slices.Clone(rs.snapshots), nil, nil
		},
		NewID: func() string { ids++; return fmt.Sprintf("r%03d", ids) },
		Now:   func() time.Time { return w.Now() },
	}
	return rs
}

// start runs the restores of a plan, and returns what it refuses.
func (rs *restorer) start(request *skep.PlanVolumeRestoresRequest) (obstacles string) {
	ctx := context.Background()
	if coverage.Plan(rs.w.Store.Read()) == nil {
		return "the swarm has no repository"
	}
	plan, err := rs.server.PlanVolumeRestores(ctx, request)
	rs.w.must(err)
	started, err := rs.server.StartVolumeRestores(ctx, &skep.StartVolumeRestoresRequest{Plan: request, Confirmed: plan.Restores})
	if err != nil {
		return err.Error()
	}
	items := coverage.Items(rs.w.Store.Read())
	for _, r := range started.Restores {
		a := &attempt{stages: map[string]*stage{}}
		rs.attempts[r.Id] = a
		for _, d := range r.Data {
			fmt.Fprintf(&rs.w.log, "  %s: %s from %s to %s with %s\n", r.Id, d.Name, r.From.GetNodeId(), r.To.NodeId, d.Snapshot.GetId())
			at := slices.IndexFunc(items, func(i *coverage.Item) bool { return i.Name == d.Name && i.NodeID == r.From.GetNodeId() })
			if at < 0 {
				continue
			}
			for _, s := range slotsOf(items[at]) {
				if a.slots = append(a.slots, s); request.Snapshot == "" {
					rs.checkDefault(s, d.Snapshot)
				} else {
					rs.origins[s] = unjudged
				}
			}
		}
	}
	return strings.Join(plan.Obstacles, "; ") + plan.Waiting
}

func (rs *restorer) cancel(volume string) error {
	_, err := rs.server.CancelVolumeRestore(context.Background(), &skep.CancelVolumeRestoreRequest{Name: volume, ShowsWarnings: true})
	return err
}

// observe checks the restores whose records have changed.
func (rs *restorer) observe() {
	s := rs.w.Store.Read()
	if len(rs.snapshots) > 0 {
		rs.observeMoves(s)
		rs.observeDiscards(s)
	}
	for _, r := range collection.VolumeRestores().All(s) {
		a := rs.attempts[r.Id]
		if r.Restored && !a.committed {
			rs.commit(r, a)
		}
		if r.Phase == skep.VolumeRestore_ENDED && !r.AbandonedCopies && !a.judged {
			rs.judge(s, r, a)
		}
	}
}

// commit makes the restored data the latest of its slots.
func (rs *restorer) commit(r *skep.VolumeRestore, a *attempt) {
	w := rs.w
	a.committed = true
	fmt.Fprintf(&w.log, "  %s has restored: %s\n", r.Id, cmp.Or(r.Failure, "no failure"))
	for _, d := range r.Data {
		s := a.stages[d.Name]
		if s == nil || s.in == nil {
			w.Fatalf("restore %s reports %s as restored, but has not exchanged it", r.Id, d.Name)
		}
		if r.Beside {
			continue
		}
		rs.rollBack(d.Snapshot.GetDataId(), s.writes)
		delete(rs.latest, d.Id) // the operator has replaced that data
		latest := version{writes: maps.Clone(s.writes), in: s.in, unsaved: true}
		claimed := false
		for _, c := range claims.List(w.Store.Read()) { // some have come to the data since the plan, or had no item
			at := slot{c.Service, c.Slot, c.Volume}
			if c.Volume != d.Name || c.NodeId != r.To.NodeId || claims.StateOf(c).Left() {
				continue
			}
			claimed = true
			if latest.serviceID = c.ServiceId; c.Slot != 0 && !slices.Contains(a.slots, at) {
				a.slots, rs.origins[at] = append(a.slots, at), unjudged
			}
		}
		// Only a claim takes the identity to another volume. Without one, it stays with the volume that had it.
		if id := d.Snapshot.GetDataId(); claimed || rs.latest[id].in == s.in {
			rs.latest[id] = latest
		}
		for _, at := range a.slots {
			if at.volume != d.Name || r.Failure != "" {
				continue
			}
			if origin := rs.origins[at]; origin > 0 && !s.writes[origin] { // its first backup came after the plan
				rs.origins[at] = unjudged
			}
			svc, _ := w.Store.Read().Services.Named(at.service)
			w.data[at] = &datum{write: s.marker, in: s.in, serviceID: cmp.Or(svc.GetId(), "removed"), engine: r.To.NodeId}
			delete(rs.awaited, at)
			delete(rs.discarded, at)
		}
	}
}

// rollBack ends the checks of the first writes that a restore has taken out of some data. A swarm that was restored
// may not know all slots that had that data.
func (rs *restorer) rollBack(dataID string, kept map[int]bool) {
	for at, origin := range rs.origins {
		if rs.latest[dataID].writes[origin] && !kept[origin] {
			rs.origins[at] = unjudged
		}
	}
}

// judge compares the result of a restore with the volumes.
func (rs *restorer) judge(s *store.Snapshot, r *skep.VolumeRestore, a *attempt) {
	a.judged = true
	for name, staged := range a.stages {
		switch {
		case staged.in == nil:
		case r.Restored && staged.in.machine == nil: // it may have been deleted before it was ever reported
			rs.loseTrack(name)
		case r.Restored:
		case staged.in.deleted: // the operator has removed what was exchanged, so it is true that nothing was restored
		case strings.Contains(r.Failure, "may have been exchanged"):
			rs.loseTrack(name)
		default:
			rs.w.Fatalf("restore %s has exchanged %s, but reports: not restored: %s", r.Id, name, r.Failure)
		}
	}
	if r.Failure != "" {
		return
	}
	for _, at := range a.slots {
		svc, _ := s.Services.Named(at.service)
		for t := range s.TasksInSlot(svc.GetId(), at.number) {
			staged, m := a.stages[at.volume], rs.w.machineOf(t.NodeId)
			runs := t.Status.State == api.TaskState_RUNNING && model.Wanted(t.DesiredState)
			if runs && staged.in.machine != nil && m != staged.in.machine {
				rs.w.Fatalf("restore %s reports success, but task %s runs on %s without its data", r.Id, t.Id, t.NodeId)
			}
		}
	}
}

// started checks the volumes with which a task starts.
func (rs *restorer) started(t *api.Task, c *container) {
	s := rs.w.Store.Read()
	svc, _ := s.Services.Get(t.ServiceId)
	for _, v := range c.volumes {
		at := slot{store.NameOf(svc), t.Slot, v.name}
		if rs.awaited[at] && len(v.writes) == 0 {
			rs.w.Fatalf("task %s starts on an empty volume, although the restored swarm has backups of %v", t.Id, at)
		}
		if rs.discarded[at] {
			rs.origins[at] = unjudged
		}
		for _, r := range collection.VolumeRestores().All(s) {
			held := !r.Beside && r.Phase >= skep.VolumeRestore_EXCHANGING && r.Phase < skep.VolumeRestore_STARTING
			if held && r.To.NodeId == t.NodeId && rs.attempts[r.Id].stages[v.name] != nil {
				rs.w.Fatalf("task %s starts on %s while restore %s is in phase %v", t.Id, v.name, r.Id, r.Phase)
			}
		}
	}
}

// loseTrack ends the checks of the identities of a volume's copies.
func (rs *restorer) loseTrack(volume string) {
	for _, snapshot := range rs.snapshots {
		if snapshot.Name == volume {
			delete(rs.latest, snapshot.DataId)
		}
	}
	for at := range rs.origins {
		if at.volume == volume {
			rs.origins[at] = unjudged
		}
	}
}

// decided notes that the operator has released or confirmed c.
func (rs *restorer) decided(c *skep.VolumeClaim) {
	at := slot{c.Service, c.Slot, c.Volume}
	maps.DeleteFunc(rs.moving, func(key copyKey, _ string) bool { return key.volume == c.Volume })
	if rs.loseTrack(c.Volume); !claims.StateOf(c).Left() {
		delete(rs.awaited, at)
		for _, a := range rs.attempts {
			a.slots = slices.DeleteFunc(a.slots, func(o slot) bool { return o == at })
		}
	}
}

// swarmRestored does what swarmd does to a backup of the state. The swarm has forgotten what happened since then.
func (rs *restorer) swarmRestored() {
	w := rs.w
	w.must(restore.Close(context.Background(), w.Store))
	w.must(backupserver.Suspend(context.Background(), w.Store))
	for _, a := range rs.attempts {
		for name, s := range a.stages {
			if s.in != nil && !a.committed { // the operator has had that data replaced
				rs.loseTrack(name)
			}
		}
		a.committed, a.judged = true, true
	}
	for t := range w.Store.Read().Tasks.All() { // the restore of an earlier state has dropped their placements
		if len(rs.snapshots) > 0 && t.NodeId != "" && w.placements[t.Id] == nil {
			w.placements[t.Id] = &assignment{}
		}
	}
	maps.DeleteFunc(rs.latest, func(_ string, v version) bool { return v.unsaved })
	clear(rs.awaited)
	clear(rs.moving)
}

// loseAllMachines restores the swarm on empty machines, which have the former names and addresses unless renamed is set.
func (w *world) loseAllMachines(b backup, renamed bool) {
	for _, m := range w.machines {
		if renamed {
			m.name += "x"
		}
		w.rebuild(m)
	}
	w.restore(b)
	for _, m := range w.machines {
		w.join(m)
	}
	for _, c := range claims.List(b.state) {
		if coverage.Plan(b.state) != nil && !claims.StateOf(c).Left() && c.Check != skep.VolumeClaim_DISCARDED && c.Seen && c.Slot != 0 {
			w.restorer.awaited[slot{c.Service, c.Slot, c.Volume}] = true
		}
	}
}

// checkEnded checks that no restore is left in a swarm that has come to rest, and that each names what it has replaced.
func (rs *restorer) checkEnded() {
	for _, r := range collection.VolumeRestores().All(rs.w.Store.Read()) {
		reachable := rs.w.machineOf(r.To.NodeId) != nil
		if r.Phase != skep.VolumeRestore_ENDED || r.Staged && reachable {
			rs.w.Fatalf("restore %s is stuck: %v", r.Id, r)
		}
		for name, s := range rs.attempts[r.Id].stages {
			if s.replaced && reachable && !slices.Contains(r.Replaced, name+"-replaced") {
				rs.w.Fatalf("restore %s has not kept the data that it replaced in %s", r.Id, name)
			}
		}
	}
}
