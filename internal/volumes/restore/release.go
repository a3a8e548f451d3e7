package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/stack/revision"
	"skep/internal/state"
	"skep/internal/text/escape"
	"skep/model"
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
		p.note("Stack %s was deployed after this data was saved. To migrate the data for the current release, run '%s'.",
			stack, p.migrationCommand(stack, newest))
		if p.plan.RevisionNote == "" {
			p.note("%s", p.revisionNote(stack, oldest))
		}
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

// revisionNote names the last revision of the stack that was deployed successfully before a snapshot.
func (p *planner) revisionNote(stack string, of *skep.BackupSnapshot) string {
	at := of.Time.AsTime()
	forgotten := slices.ContainsFunc(coverage.Plan(p.s).GetForgotten(), func(period *skep.ForgottenPeriod) bool {
		return restic.Order(of).After(period.From.AsTime()) && at.Before(period.To.AsTime())
	})
	revisions := revision.List(p.s, stack)
	for _, r := range slices.Backward(revisions) {
		switch {
		case forgotten, r.Time.AsTime().After(at), r.Outcome != skep.StackRevision_SUCCEEDED:
		case r == revision.Newest(revisions):
			return fmt.Sprintf("The backup is of revision %d, which is still the latest.", r.Number)
		default:
			return fmt.Sprintf("The backup is of revision %d. To return to that too, run 'swarmctl stack rollback --to %[1]d %s'.",
				r.Number, escape.Argument(stack))
		}
	}
	return "The stack's history does not have the revision that ran at the time of the backup."
}
