package backupchoice

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/backup/restore"
	"skep/internal/data/mounts"
	"skep/internal/data/transfer"
	"skep/internal/stack/history"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

// Repository is what the choice needs of the backups.
type Repository struct {
	// Snapshots holds the whole snapshots, oldest first.
	Snapshots  []*skep.BackupSnapshot
	ManifestOf restore.Manifests
}

// chooser makes one choice.
type chooser struct {
	s          *store.Snapshot
	repository Repository
	request    *skep.PlanDataRollbackRequest
	// all has every revision. revisions has those that are kept only for a backup if the user has named one, or a snapshot.
	all, revisions history.Revisions
	returns        revision.DataReturns
	// target is the content of the requested revision.
	target   *skep.StackContent
	restores *restore.Rollback
}

// Choose returns the plan of a rollback with data. Its backup says how old the data is. If there is no backup to return
// to, or it is unclear which one the user wants, the error says why, and lists the choices.
func Choose(s *store.Snapshot, repository Repository, r *skep.PlanDataRollbackRequest) (*skep.DataRollbackPlan, error) {
	c, err := newChooser(s, repository, r)
	if err != nil {
		return nil, err
	}
	plan, err := c.choose()
	if err != nil {
		return nil, model.Errorf(model.Precondition, "%w", err)
	}
	return plan, nil
}

func newChooser(s *store.Snapshot, repository Repository, r *skep.PlanDataRollbackRequest) (c *chooser, err error) {
	c = &chooser{
		s: s, repository: repository, request: r,
		all: history.ReadAllRevisions(s, r.Stack), revisions: history.ReadRevisions(s, r.Stack), returns: revision.DataReturnsOf(s, r.Stack),
	}
	if c.target, err = c.all.Content(r.Revision); err != nil {
		return nil, err
	}
	isRecent := slices.ContainsFunc(c.revisions.List(), func(recent *skep.StackRevision) bool { return recent.Number == r.Revision })
	if !isRecent || r.Snapshot != "" {
		c.revisions = c.all
	}
	mounts.FollowData(s, c.target.Services)
	var specs []*api.ServiceSpec
	for _, service := range c.target.Services {
		specs = append(specs, service.Spec)
	}
	c.restores, err = restore.NewRollback(s, r.Stack, specs, repository.Snapshots, repository.ManifestOf, r.Except)
	return c, err
}

func (c *chooser) choose() (*skep.DataRollbackPlan, error) {
	if err := c.checkExcept(); err != nil {
		return nil, err
	}
	choose := c.chooseDefault
	if c.request.Snapshot != "" {
		choose = c.chooseRequested
	}
	plan, err := choose()
	if err != nil {
		return nil, err
	}
	plan.Kept = c.keptData(plan)
	plan.RemovedJobs = JobsToRemove(c.s, c.request.Stack, c.request.Revision, plan.Backup.Time.AsTime())
	plan.ChangedSecrets = c.revisions.ChangedSecrets(c.request.Revision)
	if _, err := c.revisions.Content(plan.Backup.Revision); err == nil {
		plan.ChangedSecrets = c.revisions.ChangedSecrets(plan.Backup.Revision)
	}
	plan.Warnings = append(plan.Warnings, editedSettingsWarnings(plan)...)
	plan.Notes = c.notesOnVersion(plan)
	return plan, nil
}

// chooseRequested takes the run that the user has named, and warns if the default would not.
func (c *chooser) chooseRequested() (*skep.DataRollbackPlan, error) {
	plan, err := c.planFor(c.request.Snapshot)
	if err != nil {
		return nil, err
	}
	for _, s := range snapshotsOf(plan) {
		if o := c.originOf(s); o.flaw != "" {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("revision %d may refuse this data, because %s", c.request.Revision, o.flaw))
			break
		}
	}
	if c.isDiscarded(plan) {
		plan.Warnings = append(plan.Warnings, "this backup has data that an earlier rollback or restore has discarded")
	}
	return plan, nil
}

// chooseDefault takes the last run that fits the revision. If that one is in doubt, it takes no other.
func (c *chooser) chooseDefault() (*skep.DataRollbackPlan, error) {
	runs := c.runs()
	plan, passedOver := c.firstUsable(runs)
	copy(runs, passedOver) // they have their flaws now
	switch {
	case c.request.DefaultRevision && c.revisions.RestoredLast() != 0:
		return nil, c.errRestoredAlready(runs)
	case c.request.DefaultRevision && c.revisions.WentForwardTo(c.request.Revision):
		return nil, c.errWentForward(runs)
	case plan == nil:
		return nil, c.errNoBackup(runs)
	case c.isDiscarded(plan):
		return nil, c.errDiscarded(plan, runs)
	}
	// A later backup of another version is no surprise. One that seems to fit is.
	if at := slices.IndexFunc(passedOver, func(r run) bool { return r.hasSpecs }); at >= 0 {
		later := passedOver[at]
		plan.Warnings = append(plan.Warnings, fmt.Sprintf("the later backup of %s is not used, because %s; to use it anyway, add --snapshot %.8s",
			timeText(later.time), later.flaw, later.snapshotID))
	}
	c.warnOfFailedUpdate(plan, runs)
	return plan, nil
}

func (c *chooser) isDiscarded(plan *skep.DataRollbackPlan) bool {
	return slices.ContainsFunc(snapshotsOf(plan), func(s *skep.BackupSnapshot) bool { return c.returns.Discards(restic.Order(s)) })
}

// firstUsable returns the plan for the first of some runs that fits the revision and is complete, or nil. It also returns
// the runs before that one, each with its flaw.
func (c *chooser) firstUsable(runs []run) (_ *skep.DataRollbackPlan, passedOver []run) {
	for _, r := range runs {
		if r.flaw == "" {
			plan, err := c.completePlan(r)
			if err == nil {
				return plan, passedOver
			}
			r.flaw = err.Error()
		}
		passedOver = append(passedOver, r)
	}
	return nil, passedOver
}

// completePlan returns the plan for a run if all of its data comes from that run, and fits the revision.
func (c *chooser) completePlan(r run) (*skep.DataRollbackPlan, error) {
	plan, err := c.planFor(r.snapshotID)
	if err != nil {
		return nil, err
	}
	for _, s := range snapshotsOf(plan) {
		if !restic.RunOf(c.repository.Snapshots, s).Equal(r.order) {
			return nil, fmt.Errorf("it has no good snapshot of %s", coverage.Title(s.Name))
		}
		if o := c.originOf(s); o.flaw != "" {
			return nil, errors.New(o.flaw)
		}
	}
	return plan, nil
}

// planFor returns the backup and the restores for the run that has made a snapshot.
func (c *chooser) planFor(snapshotID string) (*skep.DataRollbackPlan, error) {
	restores, warnings, err := c.restores.Plan(snapshotID)
	if err != nil {
		return nil, err
	}
	plan := &skep.DataRollbackPlan{Restores: restores, Warnings: warnings}
	used := snapshotsOf(plan)
	if len(used) == 0 {
		return nil, errors.New("that backup has none of the stack's data")
	}
	byTime := func(a, b *skep.BackupSnapshot) int { return a.Time.AsTime().Compare(b.Time.AsTime()) }
	byOrder := func(a, b *skep.BackupSnapshot) int { return restic.Order(a).Compare(restic.Order(b)) }
	latest := slices.MaxFunc(used, byOrder)
	plan.Backup = &skep.StackBackup{SnapshotId: latest.Id, Time: slices.MinFunc(used, byTime).Time, Revision: c.originOf(latest).revision}
	return plan, nil
}

// warnOfFailedUpdate names the backup from before a failed update that precedes the chosen one. The undo has succeeded,
// but the older version may have accepted data that the update had damaged. An update whose data was set aside has left no damage.
func (c *chooser) warnOfFailedUpdate(plan *skep.DataRollbackPlan, runs []run) {
	for _, update := range slices.Backward(c.revisions.List()) {
		failed := update.Outcome == skep.StackRevision_FAILED && !update.Rollback
		if !failed || update.Number >= plan.Backup.Revision || c.returns.Discards(update.Time.AsTime()) {
			continue
		}
		earlier := slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return r.revision >= update.Number || r.discarded })
		if before, _ := c.firstUsable(earlier); before != nil {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("this backup was made after the failed update to revision %d; "+
				"for the one from before that update, of %s, add --snapshot %.8s",
				update.Number, timeText(before.Backup.Time.AsTime()), before.Backup.SnapshotId))
		}
		return
	}
}

func snapshotsOf(plan *skep.DataRollbackPlan) (snapshots []*skep.BackupSnapshot) {
	for _, r := range plan.Restores {
		for _, d := range r.Data {
			if d.Snapshot != nil {
				snapshots = append(snapshots, d.Snapshot)
			}
		}
	}
	return snapshots
}

func restoredNames(plan *skep.DataRollbackPlan) (names []string) {
	for _, r := range plan.Restores {
		names = append(names, transfer.RestoredNames(r)...)
	}
	return names
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }
