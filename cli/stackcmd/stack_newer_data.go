package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/claims"
	"skep/internal/health/problem"
	"skep/internal/sites/verdict"
	"skep/internal/sys/escape"
)

// This file has the advice for an older version that meets the data of a newer one. The leader decides when that is so.

// backupLookupTimeout limits the wait for the backup's repository, which only makes the advice more precise.
const backupLookupTimeout = 15 * time.Second

// lookUpBackup returns the backup that a rollback with data to a revision would restore, or why it would be refused.
func lookUpBackup(ctx context.Context, a *command.App, stack string, revision uint64) (*skep.StackBackup, error) {
	conn, err := a.Conn.Dial()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, backupLookupTimeout)
	defer cancel()
	plan, err := skep.NewDataRollbacksClient(conn).PlanDataRollback(ctx, &skep.PlanDataRollbackRequest{Stack: stack, Revision: revision})
	return plan.GetBackup(), err
}

// rollbackCommand returns the command that gives a stack a revision, with some flags.
func rollbackCommand(stack string, revision uint64, flags ...string) string {
	words := slices.Concat([]string{"swarmctl stack rollback"}, flags, []string{"--to", fmt.Sprint(revision), escape.Argument(stack)})
	return strings.Join(words, " ")
}

// warnOfOlderImages says that the images of a rollback may refuse the present data.
func warnOfOlderImages(ctx context.Context, a *command.App, r *plannedRollback) {
	if len(r.plan.OlderImages) == 0 {
		return
	}
	text := fmt.Sprintf("the older version of %s may refuse the data, if the newer one has migrated it",
		output.FirstFew(r.plan.OlderImages, strings.Clone))
	if backup, err := lookUpBackup(ctx, a, r.Name, r.Number); err == nil {
		text += fmt.Sprintf("; to return the data too, to its backup of %s, run '%s'",
			output.Age(time.Now(), backup.Time), rollbackCommand(r.Name, r.Number, "--with-data"))
	}
	a.Warn(text)
}

// newerDataAdvice explains why an older version fails, and how to go on. Each field is a sentence without a capital
// letter and a period.
type newerDataAdvice struct{ cause, back, forward string }

// adviseOnNewerData returns the advice for a stack that fails, if a newer version may have migrated its data.
func adviseOnNewerData(ctx context.Context, a *command.App, stack string) (_ newerDataAdvice, applies bool) {
	history, _ := revisionsOf(ctx, a, stack) // the failure is reported in any case
	newer := history.GetNewerData()
	if newer == nil {
		return newerDataAdvice{}, false
	}
	advice := newerDataAdvice{
		cause: fmt.Sprintf("revision %d had a newer image of %s, which may have migrated the data, and the older version may refuse that",
			newer.Revision, newer.Service),
		forward: fmt.Sprintf("to keep the data, go forward to the newer version with '%s'", rollbackCommand(stack, newer.Revision)),
	}
	hasFailed := func(r *skep.StackRevision) bool {
		return r.Number == newer.Revision && r.Outcome != skep.StackRevision_SUCCEEDED
	}
	if slices.ContainsFunc(history.Revisions, hasFailed) {
		advice.forward += ", and fix what made it fail"
	}
	command := rollbackCommand(stack, newer.EarlierRevision, "--with-data")
	if backup, err := lookUpBackup(ctx, a, stack, newer.EarlierRevision); err == nil {
		advice.back = fmt.Sprintf("to return the data to its backup of %s, run '%s'", output.Age(time.Now(), backup.Time), command)
	} else if status.Code(err) == codes.DeadlineExceeded {
		advice.back = fmt.Sprintf("to return the data to a backup, run '%s'", command)
	} else {
		reason, _, _ := strings.Cut(a.Conn.ErrorText(err), "\n")
		advice.back = fmt.Sprintf("'%s' returns the data to a backup, but cannot do that now (%s)", command, strings.TrimRight(reason, ".:"))
	}
	return advice, true
}

// endFailure completes the text of a failed deploy, undo or rollback.
func (advice newerDataAdvice) endFailure(text string) string {
	text = strings.ReplaceAll(text, "; "+verdict.TurnOff, "") // the check is right
	for _, sentence := range []string{advice.cause, advice.back, advice.forward} {
		text += "\n" + escape.Line(strings.ToUpper(sentence[:1])+sentence[1:]) + "."
	}
	return text
}

// explainNewerData adds a problem for each failing stack whose data a newer version may have migrated. It takes the
// place of the advice in that stack's other problems.
func (s *statusReport) explainNewerData(ctx context.Context) {
	failing := map[string][]*skep.Problem{}
	services := map[string]*api.Service{}
	for _, v := range s.services {
		services[v.Id] = v
	}
	for _, p := range s.problems {
		if stack := claims.StackOf(services[p.ServiceId]); stack != "" && s.mayBeDueToData(p) {
			failing[stack] = append(failing[stack], p)
		}
	}
	for _, stack := range output.SortedKeys(failing) {
		advice, applies := adviseOnNewerData(ctx, s.App, stack)
		if !applies {
			continue
		}
		for _, p := range failing[stack] {
			p.Next = "see 'swarmctl service logs " + command.ServiceName(services[p.ServiceId]) + "'"
		}
		s.problems = append(s.problems, &skep.Problem{
			Severity: skep.Problem_WARNING, Stack: stack, What: "the data of stack " + stack + " may have been migrated",
			Why: advice.cause, Next: advice.back + "; " + advice.forward,
		})
	}
}

// mayBeDueToData reports whether p says that the program of a service or a site fails now.
func (s *statusReport) mayBeDueToData(p *skep.Problem) bool {
	if !isSerious(p) || p.CausedBy != "" {
		return false
	}
	if kind, _ := problem.KindOf(p.Id); kind != problem.ServiceFailing {
		return problem.AboutSite(p)
	}
	// An update stays paused after a repair.
	c := s.statuses[p.ServiceId]
	return c.GetRunning() < c.GetDesired() || c.GetRestarts() > 0
}
