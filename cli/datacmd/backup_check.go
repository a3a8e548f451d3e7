package datacmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/backup/coverage"
	"skep/internal/sys/escape"
)

func newBackupCheckCommand(a *command.App) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "check", Short: "Check the repository now, and free its unused space", Args: command.Arguments(0, 0),
		Long: `Check the structure of the repository and the next eighth of its data, and then free the
space of removed snapshots. The leader also does this every week. Once damage has been
found, a check passes only after reading all data.`,
		Example: "  swarmctl backup check\n  swarmctl backup check --all",
		RunE: func(c *cobra.Command, _ []string) error {
			if all {
				return maintainBackups(c.Context(), a, skep.ControlBackupsRequest_CHECK_ALL, checkProgress)
			}
			return maintainBackups(c.Context(), a, skep.ControlBackupsRequest_CHECK, checkProgress)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Read all data in the repository")
	return c
}

func checkProgress(asked, plan *skep.BackupPlan) (output.Step, error) {
	ended := !plan.CheckedAt.AsTime().Equal(asked.CheckedAt.AsTime())
	switch {
	case !ended && plan.CheckPartsLeft > 0:
		return output.Step{Text: fmt.Sprintf("reading all data, parts left: %d", plan.CheckPartsLeft)}, nil
	case !ended:
		return output.Step{Text: "checking the repository"}, nil
	case plan.CheckError != "" && plan.CheckError == plan.Damage:
		return output.Step{}, command.Exitf(command.ExitFailed, "the check failed: %s; %s", escape.Line(plan.Damage), coverage.RepairAdvice)
	case plan.CheckError != "":
		return output.Step{}, command.Exitf(command.ExitFailed, "the check failed: %s", escape.Line(plan.CheckError))
	case plan.Damage != "" || plan.CheckPartsLeft > 0:
		return output.Step{}, command.Exitf(command.ExitFailed, "the check has read only a part of the data: run it again")
	}
	return output.Step{Text: "the check found no errors", Reached: true}, nil
}

func newBackupPruneCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "prune", Short: "Remove expired snapshots and free their space", Args: command.Arguments(0, 0),
		Long: `Remove the snapshots that have expired under the retention rules, and free their space.
Use this when the storage is full. The last good backup of everything is always kept.

To keep fewer snapshots, first run 'swarmctl backup init' again with a different --keep.`,
		Example: "  swarmctl backup prune",
		RunE: func(c *cobra.Command, _ []string) error {
			return maintainBackups(c.Context(), a, skep.ControlBackupsRequest_PRUNE, pruneProgress)
		},
	}
}

func pruneProgress(asked, plan *skep.BackupPlan) (output.Step, error) {
	switch {
	case plan.Location != asked.Location:
		return output.Step{}, command.Exitf(command.ExitFailed, "the swarm has changed to another repository meanwhile")
	case plan.PruneRequested:
		return output.Step{Text: "removing old backups"}, nil
	case plan.RetentionError != "":
		return output.Step{}, command.Exitf(command.ExitFailed, "old backups could not be removed: %s", escape.Line(plan.RetentionError))
	case plan.AppendOnly:
		return output.Step{}, command.Exitf(command.ExitFailed, "the storage is append-only: remove old backups from another machine, "+
			`as "Remove old backups yourself" in docs/reference/backups.md shows`)
	}
	text := "applied the retention " + retentionText(plan.Keep) + "; to keep less, repeat 'swarmctl backup init' with --keep"
	return output.Step{Text: text, Reached: true}, nil
}

// maintainBackups asks for work on the repository, and follows it. progress also gets the plan as of the request.
func maintainBackups(
	ctx context.Context, a *command.App, action skep.ControlBackupsRequest_Action, progress func(asked, plan *skep.BackupPlan) (output.Step, error),
) error {
	return WithBackups(a, func(client skep.DataBackupsClient) error {
		asked, err := requestBackupWork(ctx, a, client, &skep.ControlBackupsRequest{Action: action})
		if err != nil {
			return err
		}
		return AwaitBackupPlan(ctx, a, client, func(_ context.Context, plan *skep.BackupPlan) (output.Step, error) { return progress(asked.Plan, plan) })
	})
}
