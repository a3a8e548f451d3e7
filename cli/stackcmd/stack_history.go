package stackcmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
)

func newStackHistoryCommand(a *command.App) *cobra.Command {
	var number uint64
	var showEnv bool
	c := &cobra.Command{
		Use: "history STACK", Short: "List the revisions of a stack", Args: stackArguments(1),
		Long: `List the revisions that 'swarmctl stack deploy' and 'rollback' have recorded, and
show what other clients have changed since the last one.`,
		Example: "  swarmctl stack history app\n  swarmctl stack history --diff 3 app",
	}
	c.Flags().Uint64Var(&number, "diff", 0, "Show what revision `N` changed")
	c.Flags().BoolVar(&showEnv, "show-env", false, "Show the values of environment variables in changes")
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("diff") && number == 0 {
			return command.UsageError(c, errors.New("invalid --diff 0: revisions are numbered from 1"))
		}
		ctx, name := c.Context(), args[0]
		history, err := stackHistoryClient(a.Conn)
		if err != nil {
			return err
		}
		if number == 0 {
			r, err := history.ListRevisions(ctx, &skep.ListStackRevisionsRequest{Stack: name, ShowEnv: showEnv})
			if err != nil {
				return err
			}
			return printHistory(a.Console, r)
		}
		plan, err := history.DiffRevision(ctx, &skep.DiffStackRevisionRequest{Stack: name, Number: number, ShowEnv: showEnv})
		switch {
		case err != nil:
			return err
		case a.Format == "json":
			return printPlanJSON(a.Console, plan)
		case !plan.GetChanged():
			fmt.Fprintf(a.Out, "Revision %d has the same services and configs as the one before it.\n", number)
		}
		for _, change := range plan.Changes {
			printChange(a.Out, change, nil)
		}
		return nil
	}
	return c
}

func stackHistoryClient(c *command.Connection) (skep.StackHistoryClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewStackHistoryClient(command.RetryingConn{ClientConnInterface: conn, Notices: c.Notices}), nil
}

// revisionsOf returns the history of a stack, or nil if it has none.
func revisionsOf(ctx context.Context, a *command.App, stack string) (*skep.ListStackRevisionsResponse, error) {
	return stackClient(a).Facts(ctx, stack).History()
}

func printHistory(c *output.Console, r *skep.ListStackRevisionsResponse) error {
	if c.Format == "json" {
		return output.Inspect(c, r, nil)
	}
	err := output.PrintTable(c, r.Revisions, []output.Column[*skep.StackRevision]{
		{Title: "REVISION", Value: func(r *skep.StackRevision) string { return strconv.FormatUint(r.Number, 10) }},
		{Title: "TIME", Value: func(r *skep.StackRevision) string { return r.Time.AsTime().Format(time.RFC3339) }},
		{Title: "USER", Value: (*skep.StackRevision).GetUser},
		{Title: "ACTION", Value: describe.RevisionAction},
		{Title: "OUTCOME", Value: func(r *skep.StackRevision) string { return output.EnumTitle(r.Outcome) }},
		{Title: "MESSAGE", Value: (*skep.StackRevision).GetMessage},
	})
	if err != nil || len(r.Drift) == 0 {
		return err
	}
	if newest := r.Revisions[len(r.Revisions)-1]; newest.Outcome == skep.StackRevision_SUCCEEDED {
		fmt.Fprintf(c.Out, "\nDrift: other clients have changed the stack since revision %d:\n", newest.Number)
	} else {
		fmt.Fprintf(c.Out, "\nDrift: revision %d has not succeeded, and the stack differs from it:\n", newest.Number)
	}
	for _, change := range r.Drift {
		printChange(c.Out, change, nil)
	}
	return nil
}
