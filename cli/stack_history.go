package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/internal/service/describe"
)

func newStackHistoryCommand(a *app) *cobra.Command {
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
			return usageError(c, errors.New("invalid --diff 0: revisions are numbered from 1"))
		}
		ctx, name := c.Context(), args[0]
		history, err := a.conn.stackHistory()
		if err != nil {
			return err
		}
		if number == 0 {
			r, err := history.ListRevisions(ctx, &skep.ListStackRevisionsRequest{Stack: name, ShowEnv: showEnv})
			if err != nil {
				return err
			}
			return a.printHistory(r)
		}
		plan, err := history.DiffRevision(ctx, &skep.DiffStackRevisionRequest{Stack: name, Number: number, ShowEnv: showEnv})
		switch {
		case err != nil:
			return err
		case a.format == "json":
			return a.printPlanJSON(plan)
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

func (c *connection) stackHistory() (skep.StackHistoryClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewStackHistoryClient(retryingConn{conn, c.notices}), nil
}

// revisionsOf returns the history of a stack, or nil if it has none.
func (a *app) revisionsOf(ctx context.Context, stack string) (*skep.ListStackRevisionsResponse, error) {
	return a.stackClient().Facts(ctx, stack).History()
}

func (c *console) printHistory(r *skep.ListStackRevisionsResponse) error {
	if c.format == "json" {
		return inspect(c, r, nil)
	}
	err := rows(c, r.Revisions, []column[*skep.StackRevision]{
		{"REVISION", func(r *skep.StackRevision) string { return strconv.FormatUint(r.Number, 10) }},
		{"TIME", func(r *skep.StackRevision) string { return r.Time.AsTime().Format(time.RFC3339) }},
		{"USER", (*skep.StackRevision).GetUser},
		{"ACTION", describe.RevisionAction},
		{"OUTCOME", func(r *skep.StackRevision) string { return title(r.Outcome) }},
		{"MESSAGE", (*skep.StackRevision).GetMessage},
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
