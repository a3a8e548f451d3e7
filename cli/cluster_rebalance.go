package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/sys/escape"
)

func newClusterRebalanceCommand(a *app) *cobra.Command {
	var flags moveFlags
	var plan bool
	request := &skep.RebalanceRequest{}
	c := &cobra.Command{
		Use: "rebalance --plan|--apply [SERVICE…]", Short: "Spread running tasks over the nodes again", Args: arguments(0, -1),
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
	flags.registerDetach(c.Flags())
	flags.register(c, "Cancel the moves that are unfinished after `TIME`")
	c.RunE = func(c *cobra.Command, args []string) error {
		if plan == request.Apply {
			return usageError(c, errors.New("specify either --plan to list the moves or --apply to make them"))
		}
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		request.Deadline = flags.requestedDeadline(c)
		if err := each(c.Context(), a, serviceFinder(control), args, func(s *api.Service) error {
			request.ServiceIds = append(request.ServiceIds, s.Id)
			return nil
		}); err != nil {
			return err
		}
		maintenance, err := a.conn.maintenance()
		if err != nil {
			return err
		}
		request.Apply = false // the warnings precede the moves
		r, err := maintenance.Rebalance(c.Context(), request)
		a.warn(r.GetWarnings()...)
		if request.Apply = !plan; err == nil && request.Apply {
			r, err = maintenance.Rebalance(c.Context(), request)
		}
		if err != nil {
			return err
		}
		if err := a.printRebalance(r); err != nil || plan || flags.detach || len(r.Moves) == 0 {
			return err
		}
		return a.awaitRebalance(c.Context(), maintenance, r.Moves, flags)
	}
	return c
}

func (c *console) printRebalance(r *skep.RebalanceResponse) error {
	if c.format == "json" {
		return inspect(c, r, nil)
	}
	for _, skipped := range r.Skipped {
		c.warn("skipped service " + skipped.Name + ": " + skipped.Reason)
	}
	if r.Truncated {
		c.warn(fmt.Sprintf("a plan holds at most %d moves; rebalance again after these", len(r.Moves)))
	}
	if len(r.Moves) == 0 {
		_, err := fmt.Fprintln(c.Out, "No tasks to move.")
		return err
	}
	return rows(c, r.Moves, []column[*skep.TaskMove]{
		{"TASK", (*skep.TaskMove).GetName},
		{"FROM", (*skep.TaskMove).GetHostname},
		{"TO", (*skep.TaskMove).GetTargetHostname},
	})
}

// awaitRebalance waits for the planned moves and fails if any of them did not succeed.
func (a *app) awaitRebalance(ctx context.Context, maintenance skep.MaintenanceClient, planned []*skep.TaskMove, flags moveFlags) error {
	request := &skep.ListMovesRequest{}
	for _, m := range planned {
		request.TaskIds = append(request.TaskIds, m.TaskId)
	}
	var moves []*skep.TaskMove
	poll := func(ctx context.Context) (step, error) {
		r, err := maintenance.ListMoves(ctx, request)
		if err != nil {
			return step{}, err
		}
		moves = r.Moves
		return moveProgress(moves, len(planned)), nil
	}
	if _, err := poll(ctx); err != nil {
		return err
	}
	if err := a.poller.await(ctx, operation{
		name: "rebalance", what: "the tasks to move", see: "swarmctl service ls",
		flags: flags.waitFor(moves), poll: poll,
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
		return exitf(ExitFailed, "%d of %d moves did not succeed:\n%s", len(failures), len(planned), strings.Join(failures, "\n"))
	}
	return nil
}
