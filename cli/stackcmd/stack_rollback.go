package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/stack/deploy/deployclient"
	"skep/internal/sys/escape"
)

const rollbackNote = "Volumes, the data in them and secrets stay as they are, and completed jobs do not run again."

func newStackRollbackCommand(a *command.App) *cobra.Command { return newRollbackOf(a, &ProjectFlags{}) }

// newRollbackOf returns the command that rolls a stack back. project locates the stack's files, if it has any here.
func newRollbackOf(a *command.App, project *ProjectFlags) *cobra.Command {
	data := dataRollbackFlags{project: project}
	var options deployclient.RollbackOptions
	var waiting command.WaitFlags
	var number uint64
	var message string
	var yes bool
	c := &cobra.Command{
		Use: "rollback STACK", Short: "Restore an earlier revision of a stack", Args: stackArguments(1),
		Long: `Show a plan, and restore the services and configs of an earlier revision as a new
one. Services that were added since are removed. Volumes, the data in them and
secrets stay as they are, and completed jobs do not run again.

With --with-data, the stack's data also returns to the last complete backup of that
revision. Use it when an update has migrated the data. The backup is downloaded while
the stack runs, the stack stops once, and the replaced data is kept. The leader goes
on if this command is interrupted. If it is unclear which backup you want, nothing
changes, and the command lists the choices.`,
		Example: "  swarmctl stack rollback app\n  swarmctl stack rollback --to 3 --yes app\n  swarmctl stack rollback --with-data app",
	}
	set := c.Flags()
	set.Uint64Var(&number, "to", 0, "Restore revision `N` instead of the last good one before the current")
	set.BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation")
	set.StringVarP(&message, "message", "m", "", "Record `TEXT` with the new revision")
	set.BoolVar(&options.PreserveScale, "preserve-scale", false, "Keep the current replica counts")
	set.BoolVar(&options.SendLogins, "with-registry-auth", false, "Send your 'docker login' credentials to the nodes")
	set.BoolVar(&options.ShowEnv, "show-env", false, "Show the values of environment variables in the plan")
	data.register(set)
	waiting.RegisterForDeploy(set)
	c.RunE = func(c *cobra.Command, args []string) error {
		if set.Changed("to") && number == 0 {
			return command.UsageError(c, errors.New("invalid --to 0: revisions are numbered from 1"))
		}
		if err := data.check(set); err != nil {
			return command.UsageError(c, err)
		}
		if err := a.Conn.RequireRelease(c.Context()); err != nil {
			return err
		}
		nameSubject(a, args[0])
		r, err := planRollback(c.Context(), a, &skep.ReadStackRevisionRequest{Stack: args[0], Number: number, WithData: data.withData}, options)
		if err != nil {
			return err
		}
		running := deployFlags{WaitFlags: waiting, message: message}
		if data.withData {
			data.defaultRevision = number == 0
			return rollBackWithData(c.Context(), a, r, data, running, yes)
		}
		if number == 0 && !r.plan.GetChanged() {
			return errNothingToTakeBack(c.Context(), a, r)
		}
		return rollBack(c.Context(), a, r, running, yes)
	}
	return c
}

// plannedRollback is a revision, the request that restores it, and the plan of that.
type plannedRollback struct {
	*deployclient.Revision
	request *deployclient.Request
	plan    *skep.StackPlan
}

func planRollback(ctx context.Context, a *command.App, which *skep.ReadStackRevisionRequest,
	options deployclient.RollbackOptions) (*plannedRollback, error) {
	steps := stackClient(a)
	revision, err := steps.LoadRevision(ctx, which)
	if err != nil {
		return nil, err
	}
	request, err := revision.Request(options)
	if err != nil {
		return nil, err
	}
	plan, err := steps.PlanRequest(ctx, request)
	if err != nil {
		return nil, err
	}
	return &plannedRollback{Revision: revision, request: request, plan: plan}, nil
}

// errNothingToTakeBack is the result if the stack already has the default revision, as after the undo of a failed fix. The
// user wants to leave that version, so a success would mislead.
func errNothingToTakeBack(ctx context.Context, a *command.App, r *plannedRollback) error {
	a.Warn(r.keptSecretWarnings()...)
	text := fmt.Sprintf("nothing was changed: stack %s already matches revision %d, to which a rollback returns by default", r.Name, r.Number)
	if hasFailedLast(ctx, a, r.Name) { // a still older image would not help
		if advice, applies := adviseOnNewerData(ctx, a, r.Name); applies {
			return errors.New(advice.endFailure(text))
		}
	}
	next := fmt.Sprintf("To choose another revision for --to, see 'swarmctl stack history %s'.", escape.Argument(r.Name))
	if r.Earlier != 0 {
		next = fmt.Sprintf("To go back to the revision before it, run '%s'.", rollbackCommand(r.Name, r.Earlier))
	}
	return errors.New(text + "\n" + next)
}

func hasFailedLast(ctx context.Context, a *command.App, stack string) bool {
	history, _ := revisionsOf(ctx, a, stack) // it only makes the advice more precise
	revisions := history.GetRevisions()
	return len(revisions) > 0 && revisions[len(revisions)-1].Outcome == skep.StackRevision_FAILED
}

// rollBack shows the plan, asks, and deploys it.
func rollBack(ctx context.Context, a *command.App, r *plannedRollback, flags deployFlags, yes bool) error {
	target, omissions := deployclient.RestoredState(r.Number), rollbackOmissions(r.Revision, r.plan)
	switch {
	case a.Format == "json":
		if err := printPlanJSON(a.Console, proto.CloneOf(r.plan)); err != nil {
			return err
		}
	case r.plan.GetChanged():
		memory := recallNotes(ctx, a, r.Name)
		printPlan(a.Out, memory.withoutRepeats(r.plan), "")
	default:
		fmt.Fprintf(a.Out, "No changes: the stack matches %s%s.\n", target, escape.Line(butClause(omissions)))
	}
	a.Warn(r.keptSecretWarnings()...)
	warnOfOlderImages(ctx, a, r)
	if r.plan.GetChanged() {
		fmt.Fprintf(a.Err, "This restores %s. %s\n", target, rollbackNote)
		if err := confirmRollback(a, yes); err != nil {
			return err
		}
	}
	w := newDeployWatch(a, r.Name, flags.WaitFlags)
	w.omissions = omissions
	return w.submitAndFollow(ctx, flags.submission(r.request, r.plan), flags, nil)
}

func confirmRollback(a *command.App, yes bool) error {
	if yes {
		return nil
	}
	if in, ok := a.In.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return errors.New("nothing was changed: there is no terminal to ask on; add --yes to roll back")
	}
	yes, err := command.Confirm(a.In, a.Err, "Roll back?")
	if err != nil {
		return err
	}
	if !yes {
		return errors.New("cancelled")
	}
	return nil
}

// keptSecretWarnings says how to restore the secrets that the rollback leaves as they are.
func (r *plannedRollback) keptSecretWarnings() []string {
	var warnings []string
	for _, name := range r.KeptSecrets {
		warnings = append(warnings, fmt.Sprintf("a rollback does not restore the secret %s, which has changed since %s; "+
			"to set the old value, put it back into the secret's file or variable, and deploy again with the Compose files of that time", name, deployclient.RestoredState(r.Number)))
	}
	return warnings
}
