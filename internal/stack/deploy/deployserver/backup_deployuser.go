package deployserver

import (
	"context"
	"slices"
	"time"

	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/internal/backup/coverage"
	"skep/internal/stack/apply"
	"skep/internal/stack/plan"
)

// A deploy user is a user with the deploy role, who has no access to the backups. The leader starts the backup for such a
// user's deploy, and reports only whether the backup has succeeded. A failure does not stop the deploy, because the user
// could not repair the storage.

// awaitDeployUserBackup is awaitBackup for a deploy user.
func (l *Leader) awaitDeployUserBackup(ctx context.Context, r *apply.Request, p *plan.Prediction,
) (none backupResult, wait *skep.ApplyStackResponse, _ error) {
	atRisk := p.ServicesAtRisk(rights.From(ctx), r)
	if len(atRisk) == 0 {
		return none, nil, nil
	}
	if r.Options.Deploy.DefaultBackup == skep.DeployOptions_DECLINED {
		return backupResult{Done: true, unsaved: atRisk}, nil, nil
	}
	if l.isDeploying(r.Options.Name) {
		return backupResult{Done: true, Failure: anotherDeployRuns, unsaved: atRisk}, nil, nil
	}
	request := coverage.DeployBackup{
		Stack: r.Options.Name, DeployID: deployUserBackupID(r), AtRisk: atRisk,
		ByDefault: true, ByDeployUser: true, Overdue: l.backupIsOverdue(r.Options.Deploy),
	}
	result, err := l.cfg.BackUp(ctx, request)
	switch {
	case err != nil:
		return none, nil, err
	case !result.Done:
		return none, l.waitForDeployUserBackup(r), nil
	case result.Failure == "":
		return backupResult{Done: true, Services: result.Services}, nil, nil
	case request.Overdue:
		return backupResult{Done: true, Failure: "the backup took too long", unsaved: atRisk}, nil, nil
	}
	// The cause may name the repository, or hold the output of a command.
	const failure = "the backup failed, and an admin can see why with 'swarmctl backup ls'"
	return backupResult{Done: true, Failure: failure, unsaved: atRisk}, nil, nil
}

// stillAwaitsBackup returns the response that makes a deploy user wait while the deploy's backup is running, and otherwise
// nil. Submit calls it before measuring the baseline, because a site that the backup has paused would seem broken.
func (l *Leader) stillAwaitsBackup(ctx context.Context, r *apply.Request) *skep.ApplyStackResponse {
	if !rights.From(ctx).Restricted() || l.backupIsOverdue(r.Options.Deploy) {
		return nil
	}
	if coverage.RunningUpdateBackup(coverage.Plan(l.planner.Store.Read())).GetDeployId() != deployUserBackupID(r) {
		return nil
	}
	return l.waitForDeployUserBackup(r)
}

func (l *Leader) waitForDeployUserBackup(r *apply.Request) *skep.ApplyStackResponse {
	wait := l.waitFor(r, "the backup of stack "+r.Options.Name)
	wait.AwaitsBackup = true
	return wait
}

// deployUserBackupID returns the ID of the backup run for a request. The client chooses the record's ID, so the stack's name
// is included to keep a client from naming the backup run of another stack.
func deployUserBackupID(r *apply.Request) string { return r.Options.Name + " " + r.Options.Record.Id }

// backupIsOverdue reports whether a deploy user has waited long enough for the backup. A current client sets BackupIsOverdue
// itself. swarmctl 0.13.0 does not, and deploys nothing once its timeout has expired, so the leader ends that client's wait
// earlier.
func (l *Leader) backupIsOverdue(options *skep.DeployOptions) bool {
	if options.DefaultBackup != skep.DeployOptions_UNSTATED || options.WaitingSince == nil {
		return options.BackupIsOverdue
	}
	const leastTimeout = 10 * time.Second
	limit := min(coverage.OptionalBackupLimit, max(options.Timeout.AsDuration(), leastTimeout)*3/4)
	return l.planner.Now().Sub(options.WaitingSince.AsTime()) >= limit
}

// inheritBackup copies the backup status of a service from an older deploy to d, which inherits the service's return point.
// For example, the older deploy saved a database and d replaces that deploy. The undo of d goes back to the version from
// before both deploys, so the database counts as saved for d too.
func inheritBackup(d, older *skep.StackDeploy, service string) {
	at := slices.Index(d.Unsaved, service)
	switch {
	case at < 0 && slices.Contains(older.Unsaved, service):
		d.Unsaved = append(d.Unsaved, service)
	case at >= 0 && slices.Contains(older.Saved, service):
		d.Unsaved = slices.Delete(d.Unsaved, at, at+1)
		d.Saved = append(d.Saved, service)
	}
}
