package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
	"skep/store/revision"
)

// noteReleases says how to match the restored data of each stack with its code, if the stack was deployed since the backup.
func (p *planner) noteReleases() {
	noted := map[string]bool{"": true}
	for _, r := range p.plan.Restores {
		stack, snapshots := stackOf(p.s, r.Services), snapshotsIn(r)
		if noted[stack] || len(snapshots) == 0 {
			continue
		}
		oldest, newest := slices.MinFunc(snapshots, byOrder), revision.Newest(revision.List(p.s, stack))
		if !newest.GetTime().AsTime().After(oldest.Time.AsTime()) {
			continue
		}
		noted[stack] = true
		if p.plan.RevisionNote == "" && p.request.Undo == "" { // the user must see it before the data is replaced
			p.plan.RevisionNote = p.revisionNote(stack, oldest)
		}
		p.note("Stack %s was deployed after this data was saved.", stack)
		if r := p.revisionOf(stack, oldest); r != nil && r.Number != newest.Number {
			p.note("To run the data with revision %d, which has written it, run '%s'.", r.Number, p.rollbackCommand(stack, r, oldest))
		}
		p.note("To migrate the data for the current release, run '%s'.", p.migrationCommand(stack, newest))
	}
}

// migrationCommand returns the command that runs the jobs of a deploy again. Without any, the services may migrate as they start.
func (p *planner) migrationCommand(stack string, deployed *skep.StackRevision) string {
	content, _ := revision.Content(p.s, stack, deployed) // nil if it was not kept
	services := content.GetServices()
	slices.SortStableFunc(services, func(a, b *skep.StackService) int { return cmp.Compare(a.Stage, b.Stage) })
	var commands []string
	stopped := false
	for _, declared := range services {
		svc, _ := p.s.Services.Named(declared.Spec.Annotations.Name)
		stopped = stopped || state.StackStopped(svc.GetSpec())
		if model.Job(svc.GetSpec()) && !state.Scheduled(svc.GetSpec()) {
			commands = append(commands, "swarmctl job run "+escape.Argument(svc.Spec.Annotations.Name))
		}
	}
	if stopped {
		commands = slices.Insert(commands, 0, "swarmctl stack start "+escape.Argument(stack))
	}
	return cmp.Or(strings.Join(commands, " && "), "swarmctl stack restart "+escape.Argument(stack))
}

// revisionOf returns the revision that has written the data of a snapshot, or nil if the stack's history does not have it.
func (p *planner) revisionOf(stack string, of *skep.BackupSnapshot) *skep.StackRevision {
	revisions := revision.All(p.s, stack)
	if saved := restic.StackIn(of, stack); saved != nil {
		at := slices.IndexFunc(revisions, func(r *skep.StackRevision) bool {
			return r.Number == saved.Revision && proto.Equal(r.Time, saved.DeployedAt)
		})
		if at < 0 || saved.Differs || saved.AfterFailedRollback {
			return nil
		}
		return revisions[at]
	}
	// Up to release 0.10.0, and for the swarm's state, only the times tell.
	at := of.Time.AsTime()
	forgotten := slices.ContainsFunc(coverage.Plan(p.s).GetForgotten(), func(period *skep.ForgottenPeriod) bool {
		return restic.Order(of).After(period.From.AsTime()) && at.Before(period.To.AsTime())
	})
	for _, r := range slices.Backward(revisions) {
		if !forgotten && !r.KeptForBackup && !r.Time.AsTime().After(at) && r.Outcome == skep.StackRevision_SUCCEEDED {
			return r
		}
	}
	return nil
}

// revisionNote says which revision of a stack belongs to a snapshot.
func (p *planner) revisionNote(stack string, of *skep.BackupSnapshot) string {
	saved, r := restic.StackIn(of, stack), p.revisionOf(stack, of)
	switch {
	case saved.GetAfterFailedRollback():
		return fmt.Sprintf("The backup was made after the rollback of revision %d had failed, so a newer version may have migrated its data.", saved.Revision)
	case saved.GetDiffers():
		return fmt.Sprintf("The backup was made during a deploy, or while a service had another image than in revision %d.", saved.Revision)
	case r == nil:
		return "The stack's history does not have the revision that ran at the time of the backup."
	case r.Number == revision.Newest(revision.List(p.s, stack)).Number:
		return fmt.Sprintf("The backup is of revision %d, which is still the latest.", r.Number)
	case p.isStopped(stack):
		return fmt.Sprintf("The backup is of revision %d. To return to that too, run '%s' afterwards.", r.Number, p.rollbackCommand(stack, r, of))
	}
	return fmt.Sprintf("The backup is of revision %d, and the current release may migrate its data as it starts. To return to that revision too, run '%s' instead.",
		r.Number, p.rollbackCommand(stack, r, of))
}

// rollbackCommand returns the command that runs a revision on the data of its snapshot. Unless the stack is stopped, the
// current release gets to see the restored data, which must then be restored again.
func (p *planner) rollbackCommand(stack string, to *skep.StackRevision, of *skep.BackupSnapshot) string {
	if p.isStopped(stack) || p.request.Undo != "" { // a replaced copy has no snapshot
		return fmt.Sprintf("swarmctl stack rollback --to %d %s", to.Number, escape.Argument(stack))
	}
	return fmt.Sprintf("swarmctl stack rollback --to %d --with-data --snapshot %.*s %s", to.Number, shortID, of.Id, escape.Argument(stack))
}

// isStopped reports whether all services of a stack are stopped. A stop leaves out those that have completed.
func (p *planner) isStopped(stack string) bool {
	mayRun := func(t *api.Task) bool { return !model.Terminal(t.GetStatus().GetState()) }
	for svc := range p.s.Services.All() {
		if claims.StackOf(svc) != stack || state.IsOneOff(svc.GetSpec()) || state.StackStopped(svc.GetSpec()) {
			continue
		}
		tasks := slices.Collect(p.s.TasksOf(svc.GetId()))
		hasCompleted := len(tasks) > 0 && !slices.ContainsFunc(tasks, mayRun) && !state.Scheduled(svc.GetSpec())
		if !hasCompleted {
			return false
		}
	}
	return true
}
