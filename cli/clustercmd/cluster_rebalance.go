package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/internal/sys/escape"
)

func newClusterRebalanceCommand(a *command.App) *cobra.Command {
	var flags datacmd.TaskMoveFlags
	var plan bool
	request := &skep.RebalanceRequest{}
	c := &cobra.Command{
		Use: "rebalance --plan|--apply [SERVICE…]", Short: "Spread running tasks over the nodes again", Args: command.Arguments(0, -1),
		Long: `List or make the fewest moves that restore the spread of replicated services,
for example after a node has joined or returned.

Tasks move as in a drain, but a task stops only once its new node has accepted the
replacement. A move that is blocked is cancelled, and the command exits with 3.`,
		Example: "  swarmctl cluster rebalance --plan\n  swarmctl cluster rebalance --apply web",
	}
	c.Flags().BoolVar(&plan, "plan", false, "List the moves without making them")
	c.Flags().BoolVar(&request.Apply, "apply", false, "Make the moves")
	c.Flags().BoolVar(&request.IncludeLocalData, "include-local-data", false, "Also move tasks with local volumes or writable bind mounts; their data stays behind")
	c.Flags().BoolVar(&request.IncludeSingles, "include-singles", false, "Also move services with one replica, to even out the tasks per node")
	flags.RegisterDetach(c.Flags())
	flags.Register(c, "Cancel the moves that are unfinished after `TIME`")
	c.RunE = func(c *cobra.Command, args []string) error {
		if plan == request.Apply {
			return command.UsageError(c, errors.New("specify either --plan to list the moves or --apply to make them"))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		request.Deadline = flags.RequestedDeadline(c)
		if err := command.ForEach(c.Context(), a, command.ServiceFinder(control), args, func(s *api.Service) error {
			request.ServiceIds = append(request.ServiceIds, s.Id)
			return nil
		}); err != nil {
			return err
		}
		maintenance, err := a.Conn.Maintenance()
		if err != nil {
			return err
		}
		request.Apply = false // the warnings precede the moves
		r, err := maintenance.Rebalance(c.Context(), request)
		a.Warn(r.GetWarnings()...)
		if request.Apply = !plan; err == nil && request.Apply {
			r, err = maintenance.Rebalance(c.Context(), request)
		}
		if err != nil {
			return err
		}
		if err := printRebalance(a.Console, r); err != nil || plan || flags.Detach || len(r.Moves) == 0 {
			return err
		}
		return awaitRebalance(c.Context(), a, maintenance, r.Moves, flags)
	}
	return c
}

func printRebalance(c *output.Console, r *skep.RebalanceResponse) error {
	if c.Format == "json" {
		return output.Inspect(c, r, nil)
	}
	for _, skipped := range r.Skipped {
		c.Warn("skipped service " + skipped.Name + ": " + skipped.Reason)
	}
	if r.Truncated {
		c.Warn(fmt.Sprintf("a plan holds at most %d moves; rebalance again after these", len(r.Moves)))
	}
	if len(r.Moves) == 0 {
		_, err := fmt.Fprintln(c.Out, "No tasks to move.")
		return err
	}
	return output.PrintTable(c, r.Moves, []output.Column[*skep.TaskMove]{
		{Title: "TASK", Value: (*skep.TaskMove).GetName},
		{Title: "FROM", Value: (*skep.TaskMove).GetHostname},
		{Title: "TO", Value: (*skep.TaskMove).GetTargetHostname},
	})
}

// awaitRebalance waits for the planned moves and fails if any of them did not succeed.
func awaitRebalance(ctx context.Context, a *command.App, maintenance skep.MaintenanceClient, planned []*skep.TaskMove, flags datacmd.TaskMoveFlags) error {
	request := &skep.ListMovesRequest{}
	for _, m := range planned {
		request.TaskIds = append(request.TaskIds, m.TaskId)
	}
	var moves []*skep.TaskMove
	poll := func(ctx context.Context) (output.Step, error) {
		r, err := maintenance.ListMoves(ctx, request)
		if err != nil {
			return output.Step{}, err
		}
		moves = r.Moves
		return datacmd.TaskMoveProgress(moves, len(planned)), nil
	}
	if _, err := poll(ctx); err != nil {
		return err
	}
	if err := a.Poller.Await(ctx, command.Operation{
		Name: "rebalance", What: "the tasks to move", See: "swarmctl service ls",
		Flags: flags.WaitFor(moves), Poll: poll,
	}); err != nil {
		return err
	}
	var failures []string
	for _, m := range moves {
		switch m.State {
		case skep.TaskMove_CANCELLED:
			failures = append(failures, escape.Line(m.Name+" stays on "+m.Hostname+": "+m.Reason))
		case skep.TaskMove_UNREPLACED:
			failures = append(failures, escape.Line(m.Name+" was stopped and is not running yet: "+m.Reason))
		}
	}
	if len(failures) > 0 {
		return command.Exitf(command.ExitFailed, "%d of %d moves did not succeed:\n%s", len(failures), len(planned), strings.Join(failures, "\n"))
	}
	return nil
}
