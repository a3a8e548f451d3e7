package backupserver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/service/depends"
	"skep/internal/sites/site"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

// This file has the runs that save one stack for a deploy. The plan is their only state, and the deploy is not stored until
// its run has ended. So a new leader continues the run, and nothing is deployed if the client has left meanwhile.

const withoutBackup = "To deploy without a backup, leave out --backup"

// CheckUpdateBackup implements skep.UpdateBackupsServer.
func (l *Leader) CheckUpdateBackup(ctx context.Context, r *skep.CheckUpdateBackupRequest) (*skep.CheckUpdateBackupResponse, error) {
	if r.GetStack() == "" {
		return nil, model.Errorf(model.Invalid, "the request names no stack")
	}
	s := l.withReports(ctx)
	if r.OnlySize {
		return &skep.CheckUpdateBackupResponse{SizeBytes: l.sizeOf(ctx, s, savedItemsOf(s, r.Stack))}, nil
	}
	if reason := whyUnsavable(s, r.Stack); reason != "" {
		return nil, refusal(reason)
	}
	response := &skep.CheckUpdateBackupResponse{}
	items := savedItemsOf(s, r.Stack)
	if len(items) == 0 {
		response.Warnings = []string{"--backup has nothing to save, because no deployed service of stack " + r.Stack + " has data"}
	}
	for _, i := range items {
		if i.Command != nil && len(i.Command.Covers) > 0 && !i.Command.Source.Loadable() {
			response.Warnings = append(response.Warnings, fmt.Sprintf("a rollback cannot return the data of service %s, which is saved as a dump: %s",
				store.NameOf(i.Command.Service), coverage.LoadAdvice(i)))
		}
	}
	return response, nil
}

// sizeOf returns the size of some items, or nil if it is unknown. The nodes measure those that have no backup yet.
func (l *Leader) sizeOf(ctx context.Context, s *store.Snapshot, items []*coverage.Item) *uint64 {
	var total uint64
	var neverSaved []*coverage.Item
	for _, i := range items {
		switch last := coverage.LastSaved(s, i); {
		case last.SavedAt != nil:
			total += last.SizeBytes
		case i.Command != nil: // a dump has no size before it is made
			neverSaved = append(neverSaved, i.Command.Covers...)
		case i.Obstacle == "":
			neverSaved = append(neverSaved, i)
		}
	}
	sizes := l.measureItems(ctx, s, neverSaved)
	for _, i := range neverSaved {
		if sizes[placeOf(i)] == nil {
			return nil
		}
		total += sizes[placeOf(i)].SizeBytes
	}
	return &total
}

// whyUnsavable says which settings keep a run from saving the data of a stack, or returns "". If some services are at risk,
// only their data and that of their dependencies counts.
func whyUnsavable(s *store.Snapshot, stack string, atRisk ...string) string {
	switch plan := coverage.Plan(s); {
	case plan == nil:
		return errNoRepository.Error()
	case plan.Schedule.Suspended:
		return errSuspended(s).Error()
	}
	items := coverage.OfStack(s, slices.Concat(coverage.All(s), coverage.Unsaved(s)), stack)
	if len(atRisk) > 0 {
		items = coverage.NeededBy(s, stack, withDependencies(s, stack, atRisk)...)
	}
	var obstacles []string
	for _, i := range items {
		if i.Exempt() == "" && i.Obstacle != "" {
			obstacles = append(obstacles, coverage.Title(i.Name)+": "+i.Obstacle)
		}
	}
	const labelsFirst = "A backup uses the labels that are deployed, so deploy new labels first: with the old tags, and without --backup or --pull"
	if len(obstacles) > 0 {
		return fmt.Sprintf("some data of stack %s cannot be saved: %s. %s", stack, strings.Join(obstacles, "; "), labelsFirst)
	}
	isOff := func(i *coverage.Item) bool { return i.Off }
	if len(savedItemsOf(s, stack)) == 0 && slices.ContainsFunc(items, isOff) {
		return fmt.Sprintf("the labels of stack %s exclude all of its data from backups: see 'swarmctl backup ls'. %s", stack, labelsFirst)
	}
	return ""
}

// withDependencies adds all that the services at risk depend on, because an application also converts its database.
// It cannot convert the data of its proxy.
func withDependencies(s *store.Snapshot, stack string, atRisk []string) []string {
	return slices.DeleteFunc(depends.Of(s, stack).WithDependencies(atRisk), func(name string) bool {
		dependency, _ := s.Services.Named(name)
		return site.RunsTraefik(dependency.GetSpec().GetTask())
	})
}

func refusal(reason string) error {
	return model.Errorf(model.Precondition, "%s. Nothing was changed. %s", reason, withoutBackup)
}

// savedItemsOf returns the data of a stack that a run saves.
func savedItemsOf(s *store.Snapshot, stack string) []*coverage.Item {
	return coverage.OfStack(s, slices.Concat(coverage.SavedGroups(s)...), stack)
}

// BackUpForDeploy starts the run for a deploy once no other is in progress, and says whether the deploy may begin. That is
// at once if the stack has no data. Only the failure of a backup that the user has asked for is an error: the caller
// judges that of any other.
func (l *Leader) BackUpForDeploy(ctx context.Context, b coverage.DeployBackup) (result coverage.DeployBackupResult, _ error) {
	err := l.Store.Update(ctx, func(tx *store.Tx) (err error) {
		result, err = advanceDeployBackup(tx, b)
		return err
	})
	if err != nil {
		return coverage.DeployBackupResult{}, err
	}
	wasAskedFor := !b.ByDefault && b.Pass == skep.UpdateBackup_ONLY
	if wasAskedFor && result.Failure != "" {
		return coverage.DeployBackupResult{}, refusal(result.Failure)
	}
	return result, nil
}

func advanceDeployBackup(tx *store.Tx, b coverage.DeployBackup) (waits coverage.DeployBackupResult, _ error) {
	s := tx.Snapshot
	failed := func(reason string) coverage.DeployBackupResult {
		return coverage.DeployBackupResult{Done: true, Failure: reason}
	}
	if b.Pass == skep.UpdateBackup_LAST && (b.WritersStopped || coverage.UpdateBackup(coverage.Plan(s), b.DeployID) != nil) {
		return followLastPass(tx, b)
	}
	if reason := whyUnsavable(s, b.Stack, b.AtRisk...); reason != "" {
		return failed(reason), nil
	}
	plan, items := coverage.Plan(s), savedItemsOf(s, b.Stack)
	newest := revision.Newest(revision.List(s, b.Stack)).GetNumber()
	update := coverage.UpdateBackup(plan, b.DeployID)
	failedDumps := dumpsThatFailed(s, update, items)
	switch run := runOf(plan, update); {
	case run.GetResult() == skep.JobRun_RUNNING && b.Overdue:
		end(plan, "it was cancelled, because its deploy waited no longer", tx.Now())
		return failed("the backup took too long, and was cancelled"), collection.BackupPlans().Put(tx, plan)
	case run.GetResult() == skep.JobRun_RUNNING:
		return waits, nil
	case run != nil && !update.Saved:
		if len(failedDumps) == 0 || b.Overdue { // otherwise a second run saves their files
			return failed(failureText(b.Stack, cmp.Or(run.Error, "a service or its labels have changed during the run"))), nil
		}
	case run != nil && update.Revision == newest: // otherwise another deploy has come between
		return resultOfSaved(tx, update, run, items), nil
	case len(items) == 0:
		return coverage.DeployBackupResult{Done: true}, nil
	case b.Overdue:
		return failed("another backup took too long"), nil
	}
	if other := running(plan); other != nil {
		return waits, noteAwaited(tx, plan, other)
	}
	next := &skep.UpdateBackup{
		Stack: b.Stack, DeployId: b.DeployID, Revision: newest, Pass: b.Pass,
		ByDefault: b.ByDefault, ByDeployUser: b.ByDeployUser, AtRisk: b.AtRisk,
	}
	if b.Pass == skep.UpdateBackup_ONLY {
		down := slices.Concat(update.GetSavedAsFiles(), failedDumps, dumpsThatCannotRun(moment{tx.Now(), s}, items))
		next.SavedAsFiles = slices.Compact(slices.Sorted(slices.Values(down)))
	}
	plan.Updates = slices.DeleteFunc(plan.Updates, func(u *skep.UpdateBackup) bool { return u == update })
	return waits, startForUpdate(tx, plan, next)
}

// startForUpdate starts the run for the new record update.
func startForUpdate(tx *store.Tx, plan *skep.BackupPlan, update *skep.UpdateBackup) error {
	update.Run = start(plan, nil, tx.Now()).Number
	plan.Updates = append(slices.DeleteFunc(plan.Updates, func(u *skep.UpdateBackup) bool { return runOf(plan, u) == nil }), update)
	if err := collection.BackupPlans().Put(tx, plan); err != nil {
		return err
	}
	// The stored record decides whether a service's volumes or its dump are among the items.
	var names []string
	for _, i := range savedItemsOf(tx.Snapshot, update.Stack) {
		names = append(names, i.Name)
	}
	plan.RunNames = slices.Compact(slices.Sorted(slices.Values(names)))
	return collection.BackupPlans().Put(tx, plan)
}

// dumpsThatCannotRun names the services among items that have a backup command, are down, and can be saved as files.
func dumpsThatCannotRun(now moment, items []*coverage.Item) (names []string) {
	for _, i := range items {
		if i.Command == nil {
			continue
		}
		name := store.NameOf(i.Command.Service)
		isDown := len(i.RunningTasks(now.swarm)) == 0 || now.crashes(name)
		if isDown && i.CanBeSavedAsFiles(now.swarm) {
			names = append(names, name)
		}
	}
	return names
}

// dumpsThatFailed names the needed services whose backup command has failed in the run of an update, although the storage
// has worked, and that can be saved as files. A database can be down while its task runs. update may be nil.
func dumpsThatFailed(s *store.Snapshot, update *skep.UpdateBackup, items []*coverage.Item) (names []string) {
	if swarm := coverage.Result(s, coverage.StateID(s)); swarm.Run != update.GetRun() || swarm.Error != "" {
		return nil
	}
	needed := withDependencies(s, update.GetStack(), update.GetAtRisk())
	for _, i := range items {
		if i.Command == nil {
			continue
		}
		name, result := store.NameOf(i.Command.Service), coverage.Result(s, i.Id)
		mayTryFiles := slices.Contains(needed, name) && !slices.Contains(update.GetSavedAsFiles(), name)
		if mayTryFiles && result.Run == update.Run && result.Error != "" && i.CanBeSavedAsFiles(s) {
			names = append(names, name)
		}
	}
	return names
}

// resultOfSaved returns the result of a run that has saved what its deploy needs. items has the stack's data.
func resultOfSaved(tx *store.Tx, update *skep.UpdateBackup, run *skep.JobRun, items []*coverage.Item) coverage.DeployBackupResult {
	result := coverage.DeployBackupResult{Done: true, Services: update.SavedServices, DumpTime: dumpTime(tx.Snapshot, items, tx.Now())}
	if update.Partial {
		result.Omissions = run.Error
	} else if len(result.Services) == 0 { // a first pass does not list them, and neither did release 0.13.0
		result.Services = coverage.ServicesSavedBy(items)
	}
	return result
}

// dumpTime returns how long the outputs among items took in a run that has just ended. A run saves one thing after another,
// and the swarm's state last, so each has ended as the next one began.
func dumpTime(s *store.Snapshot, items []*coverage.Item, now time.Time) (total time.Duration) {
	starts := []time.Time{coverage.Result(s, coverage.StateID(s)).SavedAt.AsTime()}
	for _, i := range items {
		starts = append(starts, coverage.Result(s, i.Id).SavedAt.AsTime())
	}
	for _, i := range items {
		savedAt := coverage.Result(s, i.Id).SavedAt
		if i.Command == nil || savedAt == nil {
			continue
		}
		began, ended := savedAt.AsTime(), now
		for _, next := range starts {
			if next.After(began) && next.Before(ended) {
				ended = next
			}
		}
		total += ended.Sub(began)
	}
	return total
}

func failureText(stack, cause string) string {
	return fmt.Sprintf("the backup of stack %s failed: %s; see 'swarmctl backup ls'", stack, cause)
}

// runOf returns the run of an update, or nil if update is nil or the plan no longer has that run.
func runOf(plan *skep.BackupPlan, update *skep.UpdateBackup) *skep.JobRun {
	if update == nil {
		return nil
	}
	return state.RunOf(plan.Schedule, &api.Version{Index: update.Run})
}

// savedAllData reports whether the run has had no failure, apart from one of the swarm's state. That includes the shipped
// images of all stacks, and no restore of one stack needs it.
func (r *runner) savedAllData(reported *store.Snapshot) bool {
	if r.isLastPass() { // the stack may have other specs by now
		return r.update.SavedOrder != nil
	}
	_, failures := r.judgeData(r.Store.Read())
	return len(failures) == 0 && len(r.unsavedMounts(reported)) == 0
}

// savedNeededData is savedAllData for only the data of the services at risk and their dependencies, if the run has any.
func (r *runner) savedNeededData(reported *store.Snapshot) bool {
	if len(r.update.AtRisk) == 0 {
		return r.savedAllData(reported)
	}
	s, stack := r.Store.Read(), r.update.Stack
	hasNothingToSave := func(name string) bool { return len(coverage.NeededBy(reported, stack, name)) == 0 }
	if slices.ContainsFunc(r.update.AtRisk, hasNothingToSave) { // it had data when the run began
		return false
	}
	needed := coverage.NeededBy(reported, stack, withDependencies(reported, stack, r.update.AtRisk)...)
	return !slices.ContainsFunc(needed, func(i *coverage.Item) bool { return !r.hasSaved(s, i) })
}

func (r *runner) hasSaved(s *store.Snapshot, i *coverage.Item) bool {
	result := coverage.Result(s, i.Id)
	return result.Run == r.number && result.Error == ""
}

// savedForUpdate reports whether the run, whose manifest is in h, has done what its deploy needs.
func (r *runner) savedForUpdate(h restic.History, reported *store.Snapshot) bool {
	if r.update.GetPass() == skep.UpdateBackup_FIRST { // its manifest does not mark it as the backup for an update
		return r.savedAllData(reported)
	}
	return slices.ContainsFunc(h.Snapshots, func(s *skep.BackupSnapshot) bool {
		return r.hasMark(s) && s.Context.GetUpdateOf() != ""
	})
}

// markSaved lets the deploy of the run begin, and has the stack's history keep the revision of the backup.
func (r *runner) markSaved(tx *store.Tx, plan *skep.BackupPlan, partial bool) error {
	update := coverage.UpdateBackupOfRun(plan, r.number)
	update.Saved, update.Partial = true, partial
	if update.Pass == skep.UpdateBackup_FIRST {
		return nil
	}
	items := savedItemsOf(tx.Snapshot, update.Stack)
	update.SavedServices = coverage.ServicesSavedBy(items)
	for _, i := range items {
		if partial && !r.hasSaved(tx.Snapshot, i) {
			update.SavedServices = slices.DeleteFunc(update.SavedServices, func(name string) bool { return slices.Contains(i.Services, name) })
			continue
		}
		result := coverage.Result(tx.Snapshot, i.Id)
		update.SizeBytes += result.SizeBytes
		update.PausedSeconds = max(update.PausedSeconds, result.PausedSeconds)
	}
	return keepRevision(tx, update)
}

func keepRevision(tx *store.Tx, update *skep.UpdateBackup) error {
	ownData := true
	for _, i := range savedItemsOf(tx.Snapshot, update.Stack) {
		for _, saved := range coverage.Result(tx.Snapshot, i.Id).Context.GetStacks() {
			if saved.Name == update.Stack && !restic.HasOwnData(saved) {
				ownData = false
			}
		}
	}
	return revision.NoteUpdateBackup(tx, update, ownData)
}
