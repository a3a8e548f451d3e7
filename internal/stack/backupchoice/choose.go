package backupchoice

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/backup/restore"
	"skep/internal/stack/history"
	"skep/internal/volumes/mounts"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// maxListed limits the backups that a refusal lists.
const maxListed = 5

// Repository is what the choice needs of the backups.
type Repository struct {
	// Snapshots holds the whole snapshots, oldest first.
	Snapshots  []*skep.BackupSnapshot
	ManifestOf restore.Manifests
}

// chooser makes one choice.
type chooser struct {
	s         *store.Snapshot
	request   *skep.PlanDataRollbackRequest
	revisions history.Revisions
	// target is the content of the requested revision.
	target    *skep.StackContent
	snapshots []*skep.BackupSnapshot
	restores  *restore.Rollback
}

// Choose returns the plan of a rollback with data. Its backup says how old the data is. If there is no backup to return
// to, the error says why, and lists the others.
func Choose(s *store.Snapshot, repository Repository, r *skep.PlanDataRollbackRequest) (*skep.DataRollbackPlan, error) {
	c := &chooser{s: s, request: r, revisions: history.ReadRevisions(s, r.Stack), snapshots: repository.Snapshots}
	var err error
	if c.target, err = c.revisions.Content(r.Revision); err != nil {
		return nil, err
	}
	mounts.FollowData(s, c.target.Services)
	var specs []*api.ServiceSpec
	for _, service := range c.target.Services {
		specs = append(specs, service.Spec)
	}
	if c.restores, err = restore.NewRollback(s, r.Stack, specs, repository.Snapshots, repository.ManifestOf, r.Except); err != nil {
		return nil, err
	}
	plan, err := c.choose()
	if err != nil {
		return nil, model.Errorf(model.Precondition, "%w", err)
	}
	return plan, nil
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
	return plan, nil
}

func (c *chooser) chooseDefault() (*skep.DataRollbackPlan, error) {
	runs := c.runs()
	plan, passedOver := c.firstUsable(runs)
	if plan == nil {
		return nil, c.errNoBackup(passedOver)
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
		if !restic.RunOf(c.snapshots, s).Equal(r.order) {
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
// but the older version may have accepted data that the update had damaged.
func (c *chooser) warnOfFailedUpdate(plan *skep.DataRollbackPlan, runs []run) {
	for _, update := range slices.Backward(c.revisions.List()) {
		failed := update.Outcome == skep.StackRevision_FAILED && !update.Rollback
		if !failed || update.Number >= plan.Backup.Revision {
			continue
		}
		earlier := slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return r.revision >= update.Number })
		if before, _ := c.firstUsable(earlier); before != nil {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("this backup was made after the failed update to revision %d; "+
				"for the one from before that update, of %s, add --snapshot %.8s",
				update.Number, timeText(before.Backup.Time.AsTime()), before.Backup.SnapshotId))
		}
		return
	}
}

func (c *chooser) errNoBackup(others []run) error {
	text := fmt.Sprintf("stack %s has no complete backup that was made while it had the specs of revision %d", c.request.Stack, c.request.Revision)
	if len(others) == 0 {
		return errors.New(text + ", and no other; see 'swarmctl backup ls'")
	}
	var choices []string
	for _, r := range others[:min(len(others), maxListed)] {
		choices = append(choices, fmt.Sprintf("'%s' (%s; %s)", c.flagsFor(r), timeText(r.time), r.flaw))
	}
	text += ". To use another, add " + strings.Join(choices, ", or ")
	if len(others) > maxListed {
		text += fmt.Sprintf(". 'swarmctl backup ls VOLUME' also lists %d earlier ones", len(others)-maxListed)
	}
	return errors.New(text)
}

// flagsFor returns the flags that choose a run. The data of another version comes with that version, because the
// requested one would migrate or refuse it.
func (c *chooser) flagsFor(r run) string {
	flags := fmt.Sprintf("--snapshot %.8s", r.snapshotID)
	if _, err := c.revisions.Content(r.revision); err == nil && !r.hasSpecs {
		return fmt.Sprintf("--to %d %s", r.revision, flags)
	}
	return flags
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
		names = append(names, operation.RestoredNames(r)...)
	}
	return names
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }
