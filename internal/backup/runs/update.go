package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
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

// whyUnsavable says which settings keep a run from saving the data of a stack, or returns "".
func whyUnsavable(s *store.Snapshot, stack string) string {
	switch plan := coverage.Plan(s); {
	case plan == nil:
		return errNoRepository.Error()
	case plan.Schedule.Suspended:
		return errSuspended(s).Error()
	}
	items := coverage.OfStack(s, slices.Concat(coverage.All(s), coverage.Unsaved(s)), stack)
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

func refusal(reason string) error {
	return model.Errorf(model.Precondition, "%s. Nothing was changed. %s", reason, withoutBackup)
}

// savedItemsOf returns the data of a stack that a run saves.
func savedItemsOf(s *store.Snapshot, stack string) []*coverage.Item {
	return coverage.OfStack(s, slices.Concat(coverage.SavedGroups(s)...), stack)
}

// BackUpForDeploy starts the run for a deploy once no other is in progress, and says whether the deploy may begin. That is
// at once if the stack has no data. Only the failure of a backup that the user has asked for is an error.
func (l *Leader) BackUpForDeploy(ctx context.Context, b coverage.DeployBackup) (result coverage.DeployBackupResult, _ error) {
	err := l.Store.Update(ctx, func(tx *store.Tx) (err error) {
		result, err = advanceDeployBackup(tx, b)
		return err
	})
	if err != nil {
		return coverage.DeployBackupResult{}, err
	}
	if wasAskedFor := !b.ByDefault && b.Pass == skep.UpdateBackup_ONLY; wasAskedFor && result.Failure != "" {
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
	if reason := whyUnsavable(s, b.Stack); reason != "" {
		return failed(reason), nil
	}
	plan, items := coverage.Plan(s), savedItemsOf(s, b.Stack)
	newest := revision.Newest(revision.List(s, b.Stack)).GetNumber()
	update := coverage.UpdateBackup(plan, b.DeployID)
	switch run := runOf(plan, update); {
	case run.GetResult() == skep.JobRun_RUNNING && b.Overdue:
		end(plan, "it was cancelled, because its deploy waited no longer", tx.Now())
		return failed("the backup took too long, and was cancelled"), collection.BackupPlans().Put(tx, plan)
	case run.GetResult() == skep.JobRun_RUNNING:
		return waits, nil
	case run != nil && !update.Saved:
		return failed(failureText(b.Stack, run.Error)), nil
	case run != nil && update.Revision == newest: // otherwise another deploy has come between
		return coverage.DeployBackupResult{Done: true, Services: coverage.ServicesSavedBy(items), DumpTime: dumpTime(s, items, tx.Now())}, nil
	case len(items) == 0:
		return coverage.DeployBackupResult{Done: true}, nil
	case b.Overdue:
		return failed("another backup took too long"), nil
	}
	if other := running(plan); other != nil {
		return waits, noteAwaited(tx, plan, other)
	}
	var names []string
	for _, i := range items {
		names = append(names, i.Name)
	}
	run := start(plan, slices.Compact(slices.Sorted(slices.Values(names))), tx.Now())
	plan.Updates = slices.DeleteFunc(plan.Updates, func(u *skep.UpdateBackup) bool { return u == update || runOf(plan, u) == nil })
	plan.Updates = append(plan.Updates, &skep.UpdateBackup{
		Stack: b.Stack, DeployId: b.DeployID, Run: run.Number, Revision: newest, ByDefault: b.ByDefault, Pass: b.Pass,
	})
	return waits, collection.BackupPlans().Put(tx, plan)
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
func (r *runner) markSaved(tx *store.Tx, plan *skep.BackupPlan) error {
	update := coverage.UpdateBackupOfRun(plan, r.number)
	update.Saved = true
	if update.Pass == skep.UpdateBackup_FIRST {
		return nil
	}
	for _, i := range savedItemsOf(tx.Snapshot, update.Stack) {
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
