package deployserver

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/stack/plan"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// This file makes the backup before an admin's deploy. For a deploy user's deploy, see backup_deployuser.go.

// backupResult is what a new deploy records about its backup.
type backupResult struct {
	coverage.DeployBackupResult
	// unsaved names the services that get no backup although a new image may convert their data.
	unsaved []string
}

// anotherDeployRuns is a reason for deploying without a backup. A backup made during another deploy would match no revision.
const anotherDeployRuns = "another deploy of the stack was still running"

// awaitBackup returns the result of the backup for a deploy, or else the response that makes the client wait.
//
// If a default backup fails, the deploy is refused only if a new image may convert some data, as a new major version of a
// database does. Otherwise the deploy continues with a warning.
func (l *Leader) awaitBackup(ctx context.Context, r *apply.Request, p *plan.Prediction,
) (none backupResult, wait *skep.ApplyStackResponse, _ error) {
	if rights.From(ctx).Restricted() {
		return l.awaitDeployUserBackup(ctx, r, p)
	}
	stack, options := r.Options.Name, r.Options.Deploy
	if !options.Backup {
		return none, nil, nil
	}
	if l.isDeploying(stack) {
		// The new deploy may be the fix for the running deploy, so an optional backup is skipped. An explicit or required
		// backup waits for the running deploy to end.
		if options.BackupIsDefault && options.DefaultBackup != skep.DeployOptions_REQUIRED {
			return backupResult{Done: true, Failure: anotherDeployRuns}, nil, nil
		}
		return none, l.waitFor(r, "the running deploy to end, because the backup saves the stack between deploys"), nil
	}
	changes := func(c *skep.StackChange) bool { return deploy.Changes(c) || c.Rerun }
	if !slices.ContainsFunc(p.Plan.Changes, changes) {
		return none, nil, nil
	}
	if data := dataBeforeFirstDeploy(p.Before, r); data != "" {
		return none, nil, model.Errorf(model.Precondition, "stack %s is not deployed yet, so %s cannot be saved. "+
			"Nothing was changed. Deploy it first with the old tags, and without --backup or --pull", stack, data)
	}
	request := coverage.DeployBackup{Stack: stack, DeployID: r.Options.Record.Id, ByDefault: options.BackupIsDefault}
	if options.BackupIsDefault && options.DefaultBackup != skep.DeployOptions_OPTIONAL {
		request.AtRisk = p.ServicesAtRisk(rights.From(ctx), r)
	}
	isRequired := len(request.AtRisk) > 0
	request.Overdue = options.BackupIsOverdue && !isRequired
	result, err := l.cfg.BackUp(ctx, request)
	switch {
	case err != nil:
		return none, nil, err
	case isRequired && result.Failure != "":
		return none, nil, errUnsaved(result.Failure, request.AtRisk)
	case result.Done:
		return backupResult{DeployBackupResult: result}, nil, nil
	case options.BackupIsOverdue: // only swarmctl 0.13.0 stops waiting for a required backup
		return none, nil, errUnsaved("the backup goes on, but this swarmctl waits for it only with --backup", request.AtRisk)
	}
	wait = l.waitFor(r, "") // the client follows the run instead, which is cheaper and has no timeout
	wait.AwaitsBackup = true
	return none, wait, nil
}

func (l *Leader) isDeploying(stack string) bool {
	isRunning := func(d *skep.StackDeploy) bool { return d.Phase != skep.StackDeploy_ENDED }
	return slices.ContainsFunc(lookup.FileDeploysOf(l.planner.Store.Read(), stack), isRunning)
}

func errUnsaved(reason string, atRisk []string) error {
	return model.Errorf(model.Precondition, "%s. Nothing was changed, because a new image may convert the data of %s. "+
		"To deploy without a backup, add --backup=false", reason, strings.Join(atRisk, " and "))
}

// recordBackup stores in the new deploy d which services have a backup. The undo of d needs to know.
func recordBackup(d *skep.StackDeploy, backup backupResult) {
	d.Saved, d.Unsaved = backup.Services, backup.unsaved
	if backup.Omissions != "" {
		d.Warnings = append(d.Warnings, "the backup of this deploy lacks some data of the other services: "+backup.Omissions)
	}
	if backup.Failure != "" {
		d.Options.Backup = false
		d.Warnings = append(d.Warnings, "this deploy has no backup: "+backup.Failure)
	}
}

// dataBeforeFirstDeploy describes existing data that a stack without services is about to use, or returns "". For example, a
// database's volume is left from Compose. Backups cover only deployed services and cannot save that volume, so the caller
// refuses a deploy that asks for a backup.
func dataBeforeFirstDeploy(s *store.Snapshot, r *apply.Request) string {
	if len(lookup.ServicesOf(s, r.Options.Name)) > 0 {
		return ""
	}
	reports := claims.NewIndex(s)
	ranUnderCompose := len(reports.ComposePredecessors(s, r.Options.Name)) > 0
	for _, spec := range r.Specs() {
		for _, m := range lookup.MountsOf(spec.Task) {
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
