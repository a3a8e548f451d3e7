package datasim

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/store"
	"skep/store/collection"
)

// repository holds the snapshots of the volumes, and what the checks expect of their identities.
type repository struct {
	snapshots []*skep.BackupSnapshot
	contents  map[string]map[int]bool // by snapshot ID
	// latest holds what the next snapshot must have, by the identity of the data.
	latest map[string]version
	// origins holds the first write in the first backup of each slot, or unjudged.
	origins map[slot]int
	// discarded holds the slots whose volume was deleted after their service, and has not been restored since.
	discarded map[slot]bool
	// moving holds the identity that each volume had before its claims moved.
	moving map[copyKey]string
}

// version is the contents of a volume at one time, and the service that claimed it.
type version struct {
	writes    map[int]bool
	in        *volume
	serviceID string
	// unsaved means that a restore has made these the contents, and the repository does not show that yet.
	unsaved bool
}

// unjudged replaces the origin of a slot once the swarm cannot know which data is the real one.
const unjudged = -1

func newRepository() repository {
	return repository{
		contents: map[string]map[int]bool{}, latest: map[string]version{}, origins: map[slot]int{}, moving: map[copyKey]string{},
		discarded: map[slot]bool{},
	}
}

// slotsOf returns the replicas that claim an item.
func slotsOf(i *coverage.Item) []slot {
	var slots []slot
	for _, c := range i.Claims {
		if c.Slot != 0 {
			slots = append(slots, slot{c.Service, c.Slot, c.Volume})
		}
	}
	return slots
}

// saveAll does what a run of the backups does. It also resumes them.
func (rs *restorer) saveAll() {
	w := rs.w
	w.Do(w, func(tx *store.Tx) error {
		return collection.BackupPlans().Put(tx, &skep.BackupPlan{
			Location: "/backups", Schedule: &skep.JobSchedule{}, Forgotten: coverage.Plan(tx.Snapshot).GetForgotten(),
		})
	})
	if s := w.Store.Read(); slices.ContainsFunc(claims.List(s), claims.Uncompared) {
		w.Do(w, claims.NewIndex(s).Compared(s, rs.snapshots).Apply)
	}
	s := w.Store.Read()
	saved := map[string]bool{}
	for _, i := range coverage.Items(s) {
		m := w.machineOf(i.Node.GetId())
		if saved[i.Id] {
			w.Fatalf("two volumes %s have the identity %s, so a run saves only one", i.Name, i.Id)
		}
		saved[i.Id] = true
		present := m != nil && w.reports(m) && i.Missing == "" && i.VolumeId != "" && i.VolumeId == idOf(m, i.Name)
		restores := claims.Restores(s, i.Name)
		if present && (len(restores) == 0 || restores[0].Phase == skep.VolumeRestore_FETCHING) {
			rs.save(i, m.volumes[i.Name])
		}
	}
	w.takeBackup()
}

func (rs *restorer) save(i *coverage.Item, v *volume) {
	w := rs.w
	previous, claim := rs.latest[i.Id], i.Claims[0]
	for _, write := range slices.Sorted(maps.Keys(previous.writes)) {
		discarded := previous.in.deleted && previous.serviceID != claim.ServiceId
		if !v.writes[write] && !discarded {
			w.Fatalf("volume %s on %s lacks write %d, but is saved as the data that has it", v.name, v.machine.id, write)
		}
	}
	snapshot := &skep.BackupSnapshot{
		Id: fmt.Sprintf("s%04d", len(rs.snapshots)), Time: timestamppb.New(w.Now()), DataId: i.Id, Name: i.Name, Hostname: i.Hostname,
		Method: skep.BackupMethod_BACKUP_METHOD_PAUSED,
	}
	rs.snapshots = append(rs.snapshots, snapshot)
	fmt.Fprintf(&w.log, "  %s: %s on %s as %.6s\n", snapshot.Id, i.Name, v.machine.id, i.Id)
	rs.contents[snapshot.Id], rs.latest[i.Id] = maps.Clone(v.writes), version{writes: maps.Clone(v.writes), in: v, serviceID: claim.ServiceId}
	items := coverage.Items(w.Store.Read())
	// A slot may be meant for data that was saved before it had a claim, such as a job's.
	earlier := slices.ContainsFunc(rs.snapshots, func(s *skep.BackupSnapshot) bool {
		return s.Name == i.Name && !slices.ContainsFunc(items, func(o *coverage.Item) bool { return o.Id == s.DataId })
	})
	for _, at := range slotsOf(i) {
		// It may also have started without the data of a job that still has it.
		left := slices.ContainsFunc(claims.List(w.Store.Read()), func(c *skep.VolumeClaim) bool {
			ofJob := func(o *coverage.Item) bool { return o.Id == claims.DataID(c) && len(slotsOf(o)) == 0 }
			return i.Replaces(c) && at == slot{c.Service, c.Slot, c.Volume} && slices.ContainsFunc(items, ofJob)
		})
		switch {
		case rs.origins[at] != 0:
		case earlier || left || len(v.writes) == 0:
			rs.origins[at] = unjudged
		default:
			rs.origins[at] = slices.Min(slices.Collect(maps.Keys(v.writes)))
		}
	}
	w.Do(w, func(tx *store.Tx) error {
		return collection.DataBackups().Put(tx, &skep.DataBackup{Id: i.Id, SavedAt: snapshot.Time})
	})
}

// checkDefault checks that a snapshot that the planner has chosen descends from the first data of a slot.
func (rs *restorer) checkDefault(at slot, snapshot *skep.BackupSnapshot) {
	writes := rs.contents[snapshot.GetId()]
	if origin := rs.origins[at]; origin > 0 && !writes[origin] {
		rs.w.Fatalf("the default for %v is snapshot %v, which lacks its first write %d", at, snapshot, origin)
	}
}

// observeDiscards notes the slots whose data the operator has deleted on purpose.
func (rs *restorer) observeDiscards(s *store.Snapshot) {
	for _, c := range claims.List(s) {
		switch at, st := (slot{c.Service, c.Slot, c.Volume}), claims.StateOf(c); {
		case st == claims.Discarded:
			rs.discarded[at] = true
		case rs.discarded[at] && st.Places() && claims.InUse(c): // the slot has begun with other data
			rs.origins[at] = unjudged
		}
	}
}

// observeMoves checks that a move keeps the identity of the data.
func (rs *restorer) observeMoves(s *store.Snapshot) {
	for _, m := range collection.VolumeMoves().All(s) {
		for _, v := range m.Volumes {
			key := copyKey{m.Id, v.Name}
			before, known := rs.moving[key]
			switch {
			case m.Phase == skep.VolumeMove_SWITCHING:
				rs.moving[key] = identityOn(s, v.Name, m.From.NodeId)
			case m.Moved && known:
				delete(rs.moving, key)
				if after := identityOn(s, v.Name, m.To.NodeId); after != "" && after != before {
					rs.w.Fatalf("move %s has changed the identity of %s from %q to %q", m.Id, v.Name, before, after)
				}
			}
		}
	}
}

func identityOn(s *store.Snapshot, volume, nodeID string) string {
	for _, i := range coverage.Items(s) {
		if i.Name == volume && i.Node.GetId() == nodeID {
			return i.Id
		}
	}
	return ""
}
