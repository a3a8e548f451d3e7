package leader

import (
	"context"
	"fmt"
	"slices"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/object"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/internal/volumes/claims"
	"skep/model"
	"skep/store"
)

// awaitBackup returns the result of the backup for a deploy, or else the response that makes the deploy wait for it.
func (l *Leader) awaitBackup(ctx context.Context, r *apply.Request, p *plan.Prediction,
) (none coverage.DeployBackupResult, wait *skep.ApplyStackResponse, _ error) {
	stack, options := r.Options.Name, r.Options.Deploy
	if !options.Backup {
		return none, nil, nil
	}
	// A backup from the middle of a deploy would match no revision.
	isRunning := func(d *skep.StackDeploy) bool { return d.Phase != skep.StackDeploy_ENDED }
	if slices.ContainsFunc(object.FileDeploysOf(l.planner.Store.Read(), stack), isRunning) {
		if options.BackupIsDefault { // this deploy may be the fix for the other one
			return coverage.DeployBackupResult{Done: true, Failure: "another deploy of the stack was still running"}, nil, nil
		}
		return none, l.waitFor(r, "the running deploy to end, because --backup saves the stack between deploys"), nil
	}
	changes := func(c *skep.StackChange) bool { return deploy.Changes(c) || c.Rerun }
	if !slices.ContainsFunc(p.Plan.Changes, changes) {
		return none, nil, nil
	}
	if data := dataBeforeFirstDeploy(p.Before, r); data != "" {
		return none, nil, model.Errorf(model.Precondition, "stack %s is not deployed yet, so %s cannot be saved. "+
			"Nothing was changed. Deploy it first with the old tags, and without --backup or --pull", stack, data)
	}
	result, err := l.cfg.BackUp(ctx, coverage.DeployBackup{
		Stack: stack, DeployID: r.Options.Record.Id, ByDefault: options.BackupIsDefault, Overdue: options.BackupIsOverdue,
	})
	if result.Done || err != nil {
		return result, nil, err
	}
	wait = l.waitFor(r, "") // the client follows the run instead, which is cheaper and has no timeout
	wait.AwaitsBackup = true
	return none, wait, nil
}

// recordBackup tells the new deploy d, and with it its undo, what has been saved.
func recordBackup(d *skep.StackDeploy, backup coverage.DeployBackupResult) {
	d.Saved = backup.Services
	if backup.Failure != "" {
		d.Options.Backup = false
		d.Warnings = append(d.Warnings, "this deploy has no backup: "+backup.Failure)
	}
}

// dataBeforeFirstDeploy names existing data that a stack without services is about to use, or returns "". Backups cover
// only the data of deployed services.
func dataBeforeFirstDeploy(s *store.Snapshot, r *apply.Request) string {
	if len(object.ServicesOf(s, r.Options.Name)) > 0 {
		return ""
	}
	reports := claims.NewIndex(s)
	ranUnderCompose := len(reports.ComposePredecessors(s, r.Options.Name)) > 0
	for _, spec := range r.Specs() {
		for _, m := range object.MountsOf(spec.Task) {
			if m.Source == "" || !claims.WritesData(nil, m) {
				continue
			}
			for n := range s.Nodes.All() {
				if reports.Volume(n.Id, m.Source) != nil {
					return fmt.Sprintf("volume %s on node %s", m.Source, state.NodeName(n))
				}
			}
			if ranUnderCompose {
				return "the data that it had under Compose"
			}
		}
	}
	return ""
}
