package runs

import (
	"context"
	"fmt"
	"slices"
	"strings"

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
	if err := checkSavable(s, r.Stack); err != nil {
		return nil, err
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

// checkSavable returns an error if the settings keep a run from saving the data of a stack.
func checkSavable(s *store.Snapshot, stack string) error {
	switch plan := coverage.Plan(s); {
	case plan == nil:
		return refusal("%v", errNoRepository)
	case plan.Schedule.Suspended:
		return refusal("%v", errSuspended(s))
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
		return refusal("some data of stack %s cannot be saved: %s. %s", stack, strings.Join(obstacles, "; "), labelsFirst)
	}
	isOff := func(i *coverage.Item) bool { return i.Off }
	if len(savedItemsOf(s, stack)) == 0 && slices.ContainsFunc(items, isOff) {
		return refusal("the labels of stack %s exclude all of its data from backups: see 'swarmctl backup ls'. %s", stack, labelsFirst)
	}
	return nil
}

func refusal(format string, args ...any) error {
	return model.Errorf(model.Precondition, "%s. Nothing was changed. %s", fmt.Sprintf(format, args...), withoutBackup)
}

// savedItemsOf returns the data of a stack that a run saves.
func savedItemsOf(s *store.Snapshot, stack string) []*coverage.Item {
	return coverage.OfStack(s, slices.Concat(coverage.SavedGroups(s)...), stack)
}

// BackUpForDeploy starts the run for a deploy once no other is in progress, and reports whether the deploy may begin.
// That is at once if the stack has no data.
func (l *Leader) BackUpForDeploy(ctx context.Context, stack, deployID string) (done bool, _ error) {
	err := l.Store.Update(ctx, func(tx *store.Tx) error {
		s := tx.Snapshot
		if err := checkSavable(s, stack); err != nil {
			return err
		}
		plan, newest := coverage.Plan(s), revision.Newest(revision.List(s, stack)).GetNumber()
		update := coverage.UpdateBackup(plan, deployID)
		switch run := runOf(plan, update); {
		case run.GetResult() == skep.JobRun_RUNNING:
			return nil
		case run != nil && !update.Saved:
			return refusal("the backup of stack %s failed: %s; see 'swarmctl backup ls'", stack, run.Error)
		case run != nil && update.Revision == newest: // otherwise another deploy has come between
			done = true
			return nil
		}
		var names []string
		for _, i := range savedItemsOf(s, stack) {
			names = append(names, i.Name)
		}
		if done = len(names) == 0; done {
			return nil
		}
		if other := running(plan); other != nil {
			return noteAwaited(tx, plan, other)
		}
		run := start(plan, slices.Compact(slices.Sorted(slices.Values(names))), tx.Now())
		plan.Updates = slices.DeleteFunc(plan.Updates, func(u *skep.UpdateBackup) bool { return u == update || runOf(plan, u) == nil })
		plan.Updates = append(plan.Updates, &skep.UpdateBackup{Stack: stack, DeployId: deployID, Run: run.Number, Revision: newest})
		return collection.BackupPlans().Put(tx, plan)
	})
	return done && err == nil, err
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
	_, failures := r.judgeData(r.Store.Read())
	return len(failures) == 0 && len(r.unsavedMounts(reported)) == 0
}

// recordedUpdate reports whether the manifest of the run marks it as the backup for an update.
func (r *runner) recordedUpdate(h restic.History) bool {
	return slices.ContainsFunc(h.Snapshots, func(s *skep.BackupSnapshot) bool {
		return r.hasMark(s) && s.Context.GetUpdateOf() != ""
	})
}

// markSaved lets the deploy of the run begin, and has the stack's history keep the revision of the backup.
func (r *runner) markSaved(tx *store.Tx, plan *skep.BackupPlan) error {
	update := coverage.UpdateBackupOfRun(plan, r.number)
	update.Saved = true
	ownData := true
	for _, i := range savedItemsOf(tx.Snapshot, update.Stack) {
		result := coverage.Result(tx.Snapshot, i.Id)
		update.SizeBytes += result.SizeBytes
		update.PausedSeconds = max(update.PausedSeconds, result.PausedSeconds)
		for _, saved := range result.Context.GetStacks() {
			if saved.Name == update.Stack && !restic.HasOwnData(saved) {
				ownData = false
			}
		}
	}
	return revision.NoteUpdateBackup(tx, update.Stack, update.Revision, ownData)
}
