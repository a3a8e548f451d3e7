package stackcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/sys/escape"
)

func newStackWaitCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	var number uint64
	c := &cobra.Command{
		Use: "wait STACK", Short: "Wait for the deploy of a stack", Args: stackArguments(1),
		Long: `Follow the running deploys of a stack, and exit as 'swarmctl stack deploy' would.
If none is running, report the outcome of the last one.`,
		Example: "  swarmctl stack deploy --detach --atomic -c compose.yml app\n  swarmctl stack wait app",
	}
	waiting.RegisterTimeout(c.Flags())
	c.Flags().Uint64Var(&number, "revision", 0, "Wait only for the deploy of revision `N`")
	c.RunE = func(c *cobra.Command, args []string) error {
		w := newDeployWatch(a, args[0], waiting)
		w.ownTimeout = true
		if b := w.latestDataRollback(c.Context()); b != nil && number == 0 {
			return w.followDataRollback(c.Context(), b)
		}
		deploys, err := w.deploysOf(c.Context(), number)
		if err != nil {
			return err
		}
		if running := runningDeploys(deploys); len(running) > 0 {
			deploys = running
		} else {
			deploys = deploys[len(deploys)-1:]
		}
		var first error
		for _, d := range deploys {
			switch err := w.follow(c.Context(), d.Id, false); {
			case first == nil:
				first = err
			case err != nil && c.Context().Err() == nil:
				a.PrintError(err)
			}
		}
		return first
	}
	return c
}

func newStackCancelCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	var number uint64
	c := &cobra.Command{
		Use: "cancel STACK", Short: "Stop the running deploy of a stack", Args: stackArguments(1),
		Long: `Stop a running deploy. An atomic one is undone, and the command waits for that.
Any other writes no more services, and those that it has written stay as they are.`,
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.Flags().Uint64Var(&number, "revision", 0, "Stop the deploy of revision `N`, if several are running")
	c.RunE = func(c *cobra.Command, args []string) error {
		w := newDeployWatch(a, args[0], waiting)
		w.ownTimeout = true
		if b := w.latestDataRollback(c.Context()); b != nil && b.Phase != skep.DataRollback_ENDED && number == 0 {
			return w.cancelDataRollback(c.Context(), b)
		}
		deploys, err := w.deploysOf(c.Context(), number)
		if err != nil {
			return err
		}
		d, err := w.onlyRunning(deploys)
		if err != nil {
			return err
		}
		return w.cancel(c.Context(), d.Id)
	}
	return c
}

// deploysOf returns the stack's deploys without their undos, or those of a revision other than 0. There is at least one.
func (w *deployWatch) deploysOf(ctx context.Context, revision uint64) ([]*skep.StackDeploy, error) {
	deploys, err := w.list(ctx, "")
	deploys = slices.DeleteFunc(deploys, func(d *skep.StackDeploy) bool { return d.Undoes != "" || revision != 0 && d.Revision != revision })
	if err == nil && len(deploys) == 0 {
		err = command.Exitf(command.ExitNotFound,
			"the leader has no record of such a deploy; see 'swarmctl stack history %s'", escape.Line(w.stack))
	}
	return deploys, err
}

func runningDeploys(deploys []*skep.StackDeploy) []*skep.StackDeploy {
	return slices.DeleteFunc(slices.Clone(deploys), func(d *skep.StackDeploy) bool { return d.Phase == skep.StackDeploy_ENDED })
}

// onlyRunning returns the deploy to cancel. One without a revision changes nothing, so it counts only if it is alone.
func (w *deployWatch) onlyRunning(deploys []*skep.StackDeploy) (*skep.StackDeploy, error) {
	running := runningDeploys(deploys)
	if len(running) == 0 {
		return nil, w.tooLate()
	}
	changing := slices.DeleteFunc(slices.Clone(running), func(d *skep.StackDeploy) bool { return d.Revision == 0 })
	if len(changing) <= 1 {
		return append(changing, running...)[0], nil
	}
	lines := []string{"several deploys of stack " + w.stack + " are running; choose one:"}
	for _, d := range changing {
		lines = append(lines, fmt.Sprintf("  swarmctl stack cancel --revision %d %s  # by %s", d.Revision, w.stack, escape.Line(d.Caller.GetName())))
	}
	return nil, command.Exitf(command.ExitError, "%s", strings.Join(lines, "\n"))
}

func (w *deployWatch) tooLate() error {
	return command.Exitf(command.ExitNotFound,
		"the deploy has already ended; 'swarmctl stack wait %s' shows how, and 'swarmctl stack rollback %[1]s' goes back", w.stack)
}

// cancel stops a deploy and waits for its undo.
func (w *deployWatch) cancel(ctx context.Context, id string) error {
	var d *skep.StackDeploy
	err := w.await(ctx, func(ctx context.Context) (output.Step, error) {
		client, err := w.Conn.Deploys()
		if err == nil && d == nil {
			_, err = client.CancelDeploy(ctx, &skep.CancelDeployRequest{Stack: w.stack, Id: id})
		}
		if err == nil {
			d, err = w.get(ctx, id)
		}
		return output.Step{Reached: err == nil && concluded(d)}, err
	})
	switch {
	case err != nil:
		return w.unfinished(d, err)
	case d.UndoId == "" && d.Outcome != skep.StackDeploy_CANCELLED:
		return w.tooLate()
	case d.UndoId == "" && d.Options.GetAtomic():
		w.Warn(d.Warnings...)
		w.say("Stopped the deploy of stack %s. There was nothing to undo.", w.stack)
	case d.UndoId == "":
		w.say("Stopped the deploy of stack %s. The services that it has written stay as they are. %s", w.stack, w.remainder(d))
	case w.flags.Detach:
		w.say("The leader undoes the deploy. For the outcome, run 'swarmctl stack wait %s'.", w.stack)
	default:
		undo, err := w.watch(ctx, d.UndoId, concluded)
		if err != nil {
			return w.unfinished(undo, err)
		}
		if undo.Outcome != skep.StackDeploy_SUCCEEDED {
			text := w.resultOfUndo(ctx, undo)
			if onData, applies := w.adviseAfter(ctx, undo); applies {
				text = onData.endFailure(text)
			}
			return command.Exitf(command.ExitFailed, "the deploy was stopped\n%s", text)
		}
		w.sayLines(w.resultOfUndo(ctx, undo))
	}
	return nil
}
