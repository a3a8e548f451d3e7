package backupserver

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/transfer"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// measureTimeout limits the wait for the sizes of data that is not saved.
const measureTimeout = 15 * time.Second

// withReports returns the state of the swarm with the mounts that the nodes have now, or else with their last reports.
func (l *Leader) withReports(ctx context.Context) *store.Snapshot {
	s, err := l.Current(ctx)
	if err != nil {
		return l.Store.Read()
	}
	return s
}

// recordRun writes the manifest, and reports whether it has. A failure counts as one of the swarm's state. reported is
// the state from withReports.
func (r *runner) recordRun(ctx context.Context, keys *skep.BackupKeys, reported *store.Snapshot) (_ restic.History, recorded bool, _ error) {
	h, failure := r.writeManifest(ctx, keys, reported)
	for failure != nil && r.awaitsManifestRetry(ctx) {
		h, failure = r.writeManifest(ctx, keys, reported)
	}
	if failure == nil || ctx.Err() != nil {
		return h, failure == nil, ctx.Err()
	}
	return h, false, r.fail(ctx, r.mark.SwarmId, "the run has no manifest: "+failure.Error())
}

// writeManifest returns the history with the new manifest.
func (r *runner) writeManifest(ctx context.Context, keys *skep.BackupKeys, reported *store.Snapshot) (restic.History, error) {
	data := coverage.Status(reported, r.Now())
	r.measure(ctx, reported, data)
	h, err := r.verifyWriter(ctx, r.current)
	if err != nil {
		return h, err
	}
	m := restic.Manifest{Mark: r.mark, Sizes: map[string]uint64{}, Contexts: map[string]*skep.BackupContext{}}
	for _, b := range data {
		if err := r.addToManifest(ctx, &m, h, b); err != nil {
			return h, err
		}
	}
	isKept := r.update != nil && r.update.Pass != skep.UpdateBackup_FIRST
	if isKept && r.savedNeededData(reported) {
		for _, c := range m.Contexts {
			c.UpdateOf = r.update.Stack
			c.ByDefault = r.update.ByDefault
			c.Unattended = r.isLastPass()
		}
	}
	err = r.while(ctx, r.current, func(ctx context.Context) error { return r.Open(keys.Repository).WriteManifest(ctx, m, data) })
	if err != nil {
		return h, err
	}
	after := restic.NewHistory(slices.Concat(h.Snapshots, h.Unfinished), append(h.Manifests, m))
	after.Access = h.Access
	return after.SeenBy(r.mark.SwarmId), nil
}

// addToManifest names the snapshot of some data. A result that the repository does not bear out becomes a failure.
func (r *runner) addToManifest(ctx context.Context, m *restic.Manifest, h restic.History, b *skep.DataBackup) error {
	for _, drop := range b.Drops {
		m.Sizes[restic.Reference(drop.SnapshotId)] = drop.FromBytes
	}
	savedNow := b.Run == r.number && b.Error == "" && b.Obstacle == "" && b.Exempt == ""
	if savedNow {
		if snapshot := r.snapshotOf(h, b); snapshot != nil {
			b.SnapshotId, m.Sizes[restic.Reference(snapshot.Id)] = snapshot.Id, b.SizeBytes
			if r.update.GetByDeployUser() { // the retention must know that even if the run has saved only the swarm's state
				b.Context = cmp.Or(b.Context, &skep.BackupContext{})
				b.Context.ByDeployUser = true
			}
			if b.Context != nil {
				m.Contexts[restic.Reference(snapshot.Id)] = b.Context
			}
			if snapshot.Mark == nil {
				m.Adopted = append(m.Adopted, restic.Reference(snapshot.Id))
			}
			return nil
		}
	}
	b.SnapshotId = latest(h, b.Id, func(s *skep.BackupSnapshot) bool { return !s.Foreign }).GetId()
	if !savedNow {
		return nil
	}
	b.Error = "its snapshot is not in the leader's repository: check that every node has the same one, with 'swarmctl backup init'"
	return r.fail(ctx, b.Id, b.Error)
}

// snapshotOf returns the snapshot that the run has made of some data, or nil.
func (r *runner) snapshotOf(h restic.History, b *skep.DataBackup) *skep.BackupSnapshot {
	marked := latest(h, b.Id, r.hasMark)
	unmarked := latest(h, b.Id, func(s *skep.BackupSnapshot) bool { return s.Mark == nil && s.Hostname == b.Hostname && r.isNew(s) })
	return cmp.Or(marked, unmarked)
}

// isNew reports whether a snapshot without a mark was made during the run. One from an earlier leader of the run is
// among those that this leader has found, and only its time tells.
func (r *runner) isNew(s *skep.BackupSnapshot) bool {
	found := slices.ContainsFunc(r.before.Snapshots, func(o *skep.BackupSnapshot) bool { return o.Id == s.Id })
	return !found || s.Time.AsTime().After(r.mark.Order.AsTime())
}

func (r *runner) hasMark(s *skep.BackupSnapshot) bool { return proto.Equal(s.Mark, r.mark) }

// latest returns the last good snapshot of some data that meets a condition, or nil.
func latest(h restic.History, dataID string, meets func(*skep.BackupSnapshot) bool) *skep.BackupSnapshot {
	for _, s := range slices.Backward(h.Snapshots) {
		if s.DataId == dataID && restic.Good(s) && meets(s) {
			return s
		}
	}
	return nil
}

// fail turns the result of some data into a failure, unless it is one.
func (r *runner) fail(ctx context.Context, dataID, why string) error {
	return r.Store.Update(ctx, func(tx *store.Tx) error {
		stored := coverage.Result(tx.Snapshot, dataID)
		if stored.Error != "" || !r.current(tx.Snapshot) {
			return nil
		}
		stored.Run, stored.Error = r.number, clip(why)
		if at, known := r.savedBefore[dataID]; known { // or data that always fails here would never be overdue
			stored.SavedAt = at
		}
		return collection.DataBackups().Put(tx, stored)
	})
}

// measure adds to data the sizes of what is not saved, as far as the nodes report them in time.
func (r *runner) measure(ctx context.Context, s *store.Snapshot, data []*skep.DataBackup) {
	isSaved := func(i *coverage.Item) bool { return i.Exempt() == "" && i.Obstacle == "" }
	sizes := r.measureItems(ctx, s, slices.DeleteFunc(slices.Concat(coverage.Items(s), coverage.Unsaved(s)), isSaved))
	for _, b := range data {
		measured := sizes[place{b.NodeId, b.Id}]
		if measured != nil && b.SavedAt == nil { // otherwise the size is that of its last snapshot
			b.SizeBytes, b.Files = measured.SizeBytes, measured.Files
		}
	}
}

// place is some data on a node.
type place struct{ nodeID, dataID string }

func placeOf(i *coverage.Item) place { return place{i.Node.GetId(), i.Id} }

// measureItems returns the sizes of some volumes and folders, as far as the nodes report them in time.
func (l *Leader) measureItems(ctx context.Context, s *store.Snapshot, items []*coverage.Item) map[place]*skep.DataBackup {
	byNode := map[string][]*skep.NodeData{}
	for _, i := range items {
		if !model.NodeLost(i.Node) {
			byNode[i.Node.GetId()] = append(byNode[i.Node.GetId()], i.NodeData)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	var mu sync.Mutex
	sizes := map[place]*skep.DataBackup{}
	var requests errgroup.Group
	requests.SetLimit(maxProbes)
	for id, data := range byNode {
		n, _ := s.Nodes.Get(id)
		requests.Go(func() error {
			reply, err := l.ask(ctx, pair.MachineOf(s.Nodes.Get, n), &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_MEASURE, Data: data})
			mu.Lock()
			defer mu.Unlock()
			for _, measured := range reply.GetSaved() {
				sizes[place{id, measured.Id}] = measured
			}
			return err
		})
	}
	_ = requests.Wait() // the result then lacks the sizes on that node
	return sizes
}

// noteDrop records that a good backup has a fraction of the size of the one before, whose result is still in stored.
func (r *runner) noteDrop(stored, result *skep.DataBackup, now time.Time) {
	stored.Drops = coverage.RecentDrops(stored, now)
	isState := result.Method == skep.BackupMethod_BACKUP_METHOD_STATE
	if isState || !coverage.Shrunk(stored.SizeBytes, result.SizeBytes) {
		return
	}
	// An interrupted attempt may have left a small snapshot without a result.
	full := latest(r.before, result.Id, func(s *skep.BackupSnapshot) bool {
		small := s.SizeBytes != nil && coverage.Shrunk(stored.SizeBytes, *s.SizeBytes)
		return !s.Foreign && !r.hasMark(s) && !small
	})
	if full != nil {
		stored.Drops = append(stored.Drops, coverage.NewDrop(full.Id, stored.SizeBytes, result.SizeBytes, now))
	}
}

// applyRetention removes the old snapshots of the data that the run has saved.
func (r *runner) applyRetention(ctx context.Context, keys *skep.BackupKeys, h restic.History, saved []string) error {
	mayForget := func(s *store.Snapshot) bool { // a damaged repository needs every snapshot that it has
		plan := coverage.Plan(s)
		return r.current(s) && !transfer.Restoring(s) && plan.GetCheckError() == "" && coverage.Damage(plan) == ""
	}
	s := r.Store.Read()
	if !mayForget(s) {
		return errInterrupted
	}
	retention, err := r.retention(s)
	if err != nil {
		return err
	}
	retention.DataIDs = saved
	retention.Pinned = append(retention.Pinned, lastBeforeUnread(h, coverage.Plan(s), saved)...)
	return r.while(ctx, mayForget, func(ctx context.Context) error { return r.Open(keys.Repository).Forget(ctx, h.Expired(retention)) })
}

// unsavedMounts returns a failure for each mount that the run should have saved, and that no label has decided.
func (r *runner) unsavedMounts(reported *store.Snapshot) (failures []string) {
	var unsaved []*coverage.Item
	switch {
	case r.update != nil:
		unsaved = coverage.OfStack(reported, slices.Concat(coverage.Unsaved(reported), r.unclaimed), r.update.Stack)
	case len(r.names) == 0:
		unsaved = slices.Concat(coverage.Unsaved(reported), r.unclaimed)
	}
	for _, i := range unsaved {
		if i.Exempt() == "" {
			failures = append(failures, coverage.Title(i.Name)+": "+i.Obstacle)
		}
	}
	return failures
}

// LatestManifest returns the whole snapshots in the repository, oldest first, and the manifest of the cluster's latest
// run, which is nil if there is none.
func (l *Leader) LatestManifest(ctx context.Context) ([]*skep.BackupSnapshot, *skep.BackupManifest, error) {
	s := l.Store.Read()
	keys, err := Keys(s)
	if err != nil {
		return nil, nil, err
	}
	h, err := l.history(ctx, keys.Repository)
	id := h.LatestRun(coverage.StateID(s))
	if err != nil || id == "" {
		return h.Snapshots, nil, err
	}
	m, err := l.Open(keys.Repository).ReadManifest(ctx, id)
	if err != nil {
		return nil, nil, model.Errorf(model.Precondition, "the leader cannot read the latest manifest: %w; restore the data by name", err)
	}
	return h.Snapshots, m, nil
}

// ManifestOf returns the manifest of a run.
func (l *Leader) ManifestOf(ctx context.Context, run *skep.BackupMark) (*skep.BackupManifest, error) {
	keys, err := Keys(l.Store.Read())
	if err != nil {
		return nil, err
	}
	h, err := l.history(ctx, keys.Repository)
	for _, m := range h.Manifests {
		if proto.Equal(m.Mark, run) {
			return l.Open(keys.Repository).ReadManifest(ctx, m.ID)
		}
	}
	if err != nil {
		return nil, err
	}
	return nil, model.Errorf(model.NotFound, "the run has no manifest")
}
