package backupserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// patience is how long a run waits for something that usually passes, such as a node that connects to a new leader
// or a task that restarts.
const patience = 2 * time.Minute

// changePatience is how long a run waits for a move or a restore. One that hangs must not stop all other backups.
const changePatience = time.Hour

// runner drives one run on one leader.
type runner struct {
	*Leader
	number uint64
	// names limits the run, unless it is empty.
	names []string
	// update is set if the run saves one stack for a deploy. Other stacks may have data with the same names.
	update *skep.UpdateBackup
	// deadlines holds when the run stops waiting for a group.
	deadlines map[wait]time.Time
	// repeats counts the requests that were cut off or have failed in a stall, by the ID of their first item.
	repeats map[string]int
	// failedPauses holds the digests of the joint pauses that the run has given up.
	failedPauses map[string]bool
	// savedBefore holds the time of the previous good backup, by the identity of the data that the run has saved.
	savedBefore map[string]*timestamppb.Timestamp
	// unclaimed holds the volumes with first writes for whose claims the run has waited in vain.
	unclaimed []*coverage.Item
	// savedImages is set once the run has a snapshot of the shipped images.
	savedImages bool
	// before is the repository as this leader has found it, and mark what the run's snapshots get. Without them,
	// unverified says why the run writes nothing.
	before     restic.History
	mark       *skep.BackupMark
	unverified error
}

// wait is a reason for a group to wait, with the ID of its first item.
type wait struct {
	id    string
	limit time.Duration
}

// waits reports whether less than its limit has passed since the first call for w.
func (r *runner) waits(w wait) bool {
	if r.deadlines[w].IsZero() {
		r.deadlines[w] = r.Now().Add(w.limit)
	}
	return r.Now().Before(r.deadlines[w])
}

func (r *runner) current(s *store.Snapshot) bool {
	return running(coverage.Plan(s)).GetNumber() == r.number
}

// keys returns the stored keys. A scheduled run can afford to wait for a lock.
func (r *runner) keys(s *store.Snapshot) (*skep.BackupKeys, error) {
	keys, err := Keys(s)
	if err == nil {
		keys.Repository.Unattended = running(coverage.Plan(s)).GetScheduledAt() != nil
	}
	return keys, err
}

func (r *runner) run(ctx context.Context) error {
	r.deadlines, r.repeats = map[wait]time.Time{}, map[string]int{}
	r.failedPauses, r.savedBefore = map[string]bool{}, map[string]*timestamppb.Timestamp{}
	r.await("the repository")
	if err := r.beginAndList(ctx); err != nil {
		return err
	}
	if r.unverified == nil {
		r.releaseLocks(ctx)
	}
	if r.isLastPass() {
		return r.runLastPass(ctx)
	}
	if err := r.awaitFirstWrites(ctx); err != nil {
		return err
	}
	if err := r.saveData(ctx); err != nil || !r.current(r.Store.Read()) {
		return err
	}
	if err := r.saveState(ctx); err != nil {
		return err
	}
	return r.finish(ctx)
}

// saveData returns once all data has its result, or the run has ended.
func (r *runner) saveData(ctx context.Context) error {
	for r.current(r.Store.Read()) {
		left := r.left(r.Store.Read())
		if len(left) == 0 {
			return nil
		}
		if err := r.saveNext(ctx, left); err != nil {
			return err
		}
	}
	return nil
}

// groups returns what the run must save. A name selects its whole group, whose snapshots belong together.
func (r *runner) groups(s *store.Snapshot) [][]*coverage.Item {
	if r.update != nil {
		return [][]*coverage.Item{savedItemsOf(s, r.update.Stack)}
	}
	return slices.DeleteFunc(coverage.SavedGroups(s), func(group []*coverage.Item) bool {
		return len(r.names) > 0 && !slices.ContainsFunc(group, func(i *coverage.Item) bool { return slices.ContainsFunc(r.names, i.SelectedBy) })
	})
}

// saveNext saves the first batch that does not have to wait, and records the results. If all do, it waits a moment.
func (r *runner) saveNext(ctx context.Context, left []batch) error {
	var waitsFor string
	for _, b := range left {
		items, began := b.items, r.moment()
		var results []*skep.DataBackup
		var err error
		if !slices.ContainsFunc(items, uncompared) {
			results, err = r.save(ctx, b)
		} else if err = r.compare(ctx); err == nil {
			return nil // the identities of the items may have changed
		}
		nodeSilent := silent(r.Store.Read(), items[0])
		switch {
		case ctx.Err() != nil || !r.current(r.Store.Read()):
			return ctx.Err()
		case errors.Is(err, errChangingPlace) && r.waits(wait{items[0].Id, changePatience}),
			model.KindOf(err) == model.Unavailable && r.waits(wait{items[0].Id, patience}):
			if r.Now().Sub(began.at) > pollInterval {
				return nil // the other items may be outdated by now
			}
			waitsFor = cmp.Or(waitsFor, describe(items)+": "+err.Error())
			continue
		case nodeSilent: // separate pauses would not help
		case b.joint != "" && (err != nil || pauseFailed(results)):
			return r.Store.Update(ctx, func(tx *store.Tx) error { return r.separate(tx, b, results) })
		}
		var edited map[string][]string
		if err == nil {
			edited = r.editedSettings(ctx, items)
		}
		return r.recordAll(ctx, b.results(results, err, nodeSilent), items[0].Hostname, began, edited)
	}
	r.await(waitsFor)
	return sleep(ctx)
}

func uncompared(i *coverage.Item) bool { return slices.ContainsFunc(i.Claims, claims.Uncompared) }

// compare tells the volumes of a restored swarm from the later copies that the repository has.
func (r *runner) compare(ctx context.Context) error {
	if r.unverified != nil {
		return r.unverified
	}
	return r.Store.Update(ctx, func(tx *store.Tx) error {
		return claims.NewIndex(tx.Snapshot).Compared(tx.Snapshot, coverage.WithAliases(tx.Snapshot, r.before.Snapshots)).Apply(tx)
	})
}

var errChangingPlace = errors.New("it is being moved or restored: see 'swarmctl volume moves' and 'swarmctl volume restores'")

// recordAll stores the results of a request to a node. They get the same time, by which a restore knows that they
// show one moment. edited is the result of editedSettings.
func (r *runner) recordAll(ctx context.Context, results []*skep.DataBackup, hostname string, began moment, edited map[string][]string) error {
	for _, result := range results {
		if result.Error != "" {
			continue
		}
		if err := r.verifyIfDamaged(ctx, result.Id, hostname); err != nil {
			result.Error = err.Error()
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.Store.Update(ctx, func(tx *store.Tx) error {
		for _, result := range results {
			if err := r.record(tx, result, began, edited[result.Id]); err != nil {
				return err
			}
		}
		return nil
	})
}

// record stores the result of an attempt that began at a moment.
func (r *runner) record(tx *store.Tx, result *skep.DataBackup, began moment, editedPaths []string) error {
	if !r.current(tx.Snapshot) {
		return nil
	}
	stored := coverage.Result(tx.Snapshot, result.Id)
	stored.Run, stored.Error = r.number, clip(result.Error)
	stored.NodeSilent = result.NodeSilent
	stored.ExpiredPause, stored.PauseOverruns = result.ExpiredPause, result.PauseOverruns
	stored.Stacks = coverage.StacksOf(tx.Snapshot, result.Id, result.Services)
	if result.Error == "" {
		r.savedBefore[result.Id] = stored.SavedAt
		r.noteDrop(stored, result, tx.Now())
		stored.SavedAt, stored.Method, stored.Files = timestamppb.New(began.at), result.Method, result.Files
		stored.SizeBytes, stored.PausedSeconds = result.SizeBytes, result.PausedSeconds
		stored.PauseLimitSeconds = result.PauseLimitSeconds
		stored.Context = contextOf(result.Services, began, moment{at: tx.Now(), swarm: tx.Snapshot})
		if stored.Context != nil {
			stored.Context.EditedPaths = editedPaths
		}
		r.noteCrash(stored)
	}
	return collection.DataBackups().Put(tx, stored)
}

// save has the node of a batch save it. An error of the kind Unavailable may pass.
func (r *runner) save(ctx context.Context, b batch) ([]*skep.DataBackup, error) {
	s, items, first := r.Store.Read(), b.items, b.items[0]
	// A snapshot that goes on during an exchange would give other data the identity of this one.
	steady := func(s *store.Snapshot) bool {
		stopped := func(name string) bool { return transfer.Stopped(s, name) }
		return !slices.ContainsFunc(items, func(i *coverage.Item) bool { return slices.ContainsFunc(i.Reads(), stopped) })
	}
	request, err := r.requestFor(ctx, s, b)
	switch {
	case !model.NodeLost(first.Node) && !steady(s):
		return nil, errChangingPlace
	case err != nil:
		return nil, err
	}
	var reply *skep.NodeBackupReply
	watch := watchStalls(first)
	wanted := func(s *store.Snapshot) bool {
		watch.look(s)
		return r.current(s) && steady(s) && !watch.expired()
	}
	r.await(describe(items))
	err = r.while(ctx, wanted, func(ctx context.Context) (err error) {
		reply, err = r.ask(ctx, pair.MachineOf(s.Nodes.Get, first.Node), request)
		return r.repeatIfCutOff(first.Id, err)
	})
	watch.look(r.Store.Read())
	wentDown := watch.expired() || machineLost(r.Store.Read(), first)
	failedInStall := watch.stalled && slices.ContainsFunc(reply.GetSaved(), func(b *skep.DataBackup) bool { return b.Error != "" })
	switch {
	case err != nil && wentDown:
		return nil, fmt.Errorf("node %s went down", first.Hostname)
	case errors.Is(err, errInterrupted): // unless the run has ended, which the caller sees
		return nil, errChangingPlace
	case failedInStall && r.mayRepeat(first.Id):
		return nil, model.Errorf(model.Unavailable, "node %s has stalled", first.Hostname)
	}
	return reply.GetSaved(), err
}

func (l *Leader) ask(ctx context.Context, m pair.Machine, request *skep.NodeBackupRequest) (*skep.NodeBackupReply, error) {
	reply, err := l.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_Backup{Backup: request}})
	if err == nil && reply.GetBackup() == nil {
		err = model.Errorf(model.Unknown, "its swarmd sent an invalid reply")
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", state.NodeName(m.Engine), err)
	}
	return reply.GetBackup(), nil
}

// requestFor returns the request that saves a batch, or why it cannot be saved.
func (r *runner) requestFor(ctx context.Context, s *store.Snapshot, b batch) (*skep.NodeBackupRequest, error) {
	keys, err := r.keys(s)
	if err != nil {
		return nil, err
	}
	first := b.items[0]
	request := &skep.NodeBackupRequest{
		Action: skep.NodeBackupRequest_SAVE, Repository: keys.Repository, Hostname: first.Hostname, Mark: r.mark,
		PauseSeconds: b.limit.Seconds(),
	}
	switch {
	case first.Obstacle != "":
		return nil, errors.New(first.Obstacle)
	case first.Node == nil:
		return nil, fmt.Errorf("node %s was removed", first.Hostname)
	case machineLost(s, first):
		return nil, fmt.Errorf("node %s is down", first.Hostname)
	case model.NodeLost(first.Node): // its swarmd answers, so the engine may only have stalled
		return nil, model.Errorf(model.Unavailable, "node %s is down", first.Hostname)
	case first.Missing != "":
		return nil, errors.New(first.Missing)
	case r.unverified != nil:
		return nil, r.unverified
	}
	if first.Command != nil {
		return request, r.addCommand(ctx, s, request, first)
	}
	for _, i := range b.items {
		if err := confirmed(i); err != nil {
			return nil, err
		}
		request.Data = append(request.Data, i.NodeData)
	}
	return request, nil
}

// confirmed returns an error until the node of a volume has reported its ID.
func confirmed(i *coverage.Item) error {
	if i.Path == "" && i.VolumeId == "" {
		return model.Errorf(model.Unavailable, "node %s has not confirmed volume %s: check that its swarmd runs, "+
			"and is not older than the managers", i.Hostname, i.Name)
	}
	return nil
}

// finish writes the manifest, reads back what the run has added, removes old snapshots and ends the run.
func (r *runner) finish(ctx context.Context) error {
	keys, err := r.keys(r.Store.Read())
	if err != nil {
		return err
	}
	r.await("the repository")
	reported := r.withReports(ctx)
	var history restic.History
	var recorded bool
	if r.unverified == nil {
		if history, recorded, err = r.recordRun(ctx, keys, reported); err != nil {
			return err
		}
		if err := r.readBack(ctx); err != nil {
			return err
		}
	}
	good, failures := r.judge(r.Store.Read())
	failures = append(failures, r.unsavedMounts(reported)...)
	savedForUpdate := recorded && r.savedForUpdate(history, reported)
	partial := len(r.update.GetAtRisk()) > 0 && !r.savedAllData(reported)
	retention := errInterrupted
	if recorded {
		retention = r.applyRetention(ctx, keys, history, good)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return r.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		if !r.current(tx.Snapshot) {
			return nil
		}
		recordRetention(plan, retention)
		if recorded {
			plan.Writer = &skep.BackupWriter{Written: r.mark}
		}
		if savedForUpdate {
			if err := r.markSaved(tx, plan, partial); err != nil {
				return err
			}
		}
		end(plan, strings.Join(failures, "; "), tx.Now())
		return forgetUnused(tx)
	})
}

// judge returns the identities of the data that the run has saved, and its failures.
func (r *runner) judge(s *store.Snapshot) (good, failures []string) {
	good, failures = r.judgeData(s)
	switch result := coverage.Result(s, coverage.StateID(s)); {
	case result.Run != r.number:
	case result.Error != "":
		failures = append(failures, coverage.Title(coverage.StateName)+": "+result.Error)
	default:
		good = append(good, result.Id)
	}
	if r.savedImages {
		good = append(good, restic.ImagesID(coverage.StateID(s)))
	}
	return good, failures
}

// judgeData is judge without the swarm's state.
func (r *runner) judgeData(s *store.Snapshot) (good, failures []string) {
	judged := map[string]bool{}
	tried := func(id, name string) bool {
		switch result := coverage.Result(s, id); {
		case result.Run != r.number: // it was deployed just now
			return false
		case judged[id]:
		case result.Error != "":
			failures = append(failures, coverage.Title(name)+": "+result.Error)
		default:
			good = append(good, id)
		}
		judged[id] = true
		return true
	}
	missing := slices.DeleteFunc(slices.Clone(r.names), func(name string) bool { return name == coverage.StateName })
	for _, i := range slices.Concat(r.groups(s)...) {
		if tried(i.Id, i.Name) {
			missing = slices.DeleteFunc(missing, i.SelectedBy)
		}
	}
	for _, c := range claims.List(s) { // a failover during the run does not undo a failure
		for _, id := range []string{claims.DataID(c), coverage.OutputID(claims.DataID(c))} {
			if claims.StateOf(c).Left() && coverage.Result(s, id).Error != "" {
				tried(id, c.Volume)
			}
		}
	}
	for _, name := range missing {
		failures = append(failures, coverage.Title(name)+": its service or its claim has changed during the run")
	}
	return good, failures
}

// saveState saves the swarm's state, which holds the results so far.
func (r *runner) saveState(ctx context.Context) error {
	keys, err := r.keys(r.Store.Read())
	if err != nil {
		return err
	}
	r.await(coverage.Title(coverage.StateName))
	began, result := r.moment(), &skep.DataBackup{Id: coverage.StateID(r.Store.Read()), Method: skep.BackupMethod_BACKUP_METHOD_STATE}
	failure := r.while(ctx, r.current, func(ctx context.Context) error {
		if r.unverified != nil {
			return r.unverified
		}
		repository, before := r.Open(keys.Repository), r.Store.Read()
		size, err := repository.SaveState(ctx, restic.Subject{DataID: result.Id, Name: coverage.StateName, Mark: r.mark},
			func(w io.Writer) error { return r.WriteState(w, keys.StatePublicKey) })
		if err != nil {
			return err
		}
		result.SizeBytes = size
		return r.saveImages(ctx, repository, before)
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if failure != nil {
		result.Error = "on the leader: " + failure.Error()
	}
	return r.recordAll(ctx, []*skep.DataBackup{result}, "", began, nil)
}

// saveImages saves the shipped images of a state that was saved since before.
func (r *runner) saveImages(ctx context.Context, repository Repository, before *store.Snapshot) error {
	if r.Images == nil {
		return nil
	}
	write := r.Images(before, r.Store.Read())
	if write == nil {
		return nil
	}
	of := restic.Subject{DataID: restic.ImagesID(coverage.StateID(before)), Name: "@images", Mark: r.mark}
	saved, err := repository.SaveStream(ctx, of, restic.ImagesFile, write)
	if err == nil {
		err = repository.Commit(ctx, skep.BackupMethod_BACKUP_METHOD_IMAGES, saved.ID)
	}
	if err == nil {
		err = r.verifyIfDamaged(ctx, of.DataID, "")
	}
	if r.savedImages = err == nil; err != nil {
		return fmt.Errorf("save the shipped images: %w", err)
	}
	return nil
}

// forgetUnused deletes some of the results about data that the swarm no longer knows.
func forgetUnused(tx *store.Tx) error {
	const maxWrites = 100
	known := map[string]bool{coverage.StateID(tx.Snapshot): true}
	for _, i := range coverage.All(tx.Snapshot) {
		known[i.Id] = true
	}
	for _, c := range claims.List(tx.Snapshot) {
		known[claims.DataID(c)], known[coverage.OutputID(claims.DataID(c))] = true, true
	}
	unused := slices.DeleteFunc(collection.DataBackups().All(tx.Snapshot), func(b *skep.DataBackup) bool { return known[b.Id] })
	for _, b := range unused[:min(len(unused), maxWrites)] {
		if _, err := collection.DataBackups().Remove(tx, state.DataBackupID(b.Id)); err != nil {
			return err
		}
	}
	return nil
}

// clip limits a message that is stored.
func clip(text string) string { return strings.ToValidUTF8(fmt.Sprintf("%.1000s", text), "?") }
