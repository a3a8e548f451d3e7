package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/backup/coverage"
	"skep/internal/health/problem"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

// NewBackupCommand returns "swarmctl backup" and its subcommands.
func NewBackupCommand(a *command.App) *cobra.Command {
	return command.NewGroup("backup", "Back up the data of services and the swarm",
		newBackupInitCommand(a), newBackupRunCommand(a), newBackupListCommand(a), newBackupHistoryCommand(a),
		newBackupCheckCommand(a), newBackupPruneCommand(a),
		newBackupControlCommand(a, "stop", "Stop the backup that is running", skep.ControlBackupsRequest_STOP,
			"Stopped. What was saved so far stays."),
		newBackupControlCommand(a, "resume", "Take over the repository and resume backups in a restored swarm", skep.ControlBackupsRequest_RESUME,
			"Backups run at their next time."),
		newBackupControlCommand(a, "disable", "Stop all backups, and forget the repository's credentials", skep.ControlBackupsRequest_DISABLE,
			"Nothing is backed up from now on. The repository is unchanged, and its recovery file still opens it."),
	)
}

// WithBackups calls f with a client for the backups of data.
func WithBackups(a *command.App, f func(skep.DataBackupsClient) error) error {
	return command.WithClient(a.Conn, skep.NewDataBackupsClient, f)
}

// dataName returns the name of a volume, or the path of a folder as the swarm spells it.
func dataName(argument string) string {
	if path.IsAbs(argument) {
		return path.Clean(argument)
	}
	return argument
}

func newBackupControlCommand(a *command.App, verb, short string, action skep.ControlBackupsRequest_Action, done string) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: command.Arguments(0, 0), Example: "  swarmctl backup " + verb,
		RunE: func(c *cobra.Command, _ []string) error {
			return WithBackups(a, func(client skep.DataBackupsClient) error {
				_, err := client.ControlBackups(c.Context(), &skep.ControlBackupsRequest{Action: action})
				if err == nil {
					fmt.Fprintln(a.Out, done)
				}
				return err
			})
		},
	}
}

// AwaitBackupPlan polls the plan of the backups until judge has seen enough.
func AwaitBackupPlan(ctx context.Context, a *command.App, client skep.DataBackupsClient,
	judge func(context.Context, *skep.BackupPlan) (output.Step, error)) error {
	return a.Poller.Follow(ctx, "backup", "swarmctl backup history", func(ctx context.Context) (output.Step, error) {
		r, err := client.GetBackupPlan(ctx, &skep.GetBackupPlanRequest{})
		if err != nil {
			return output.Step{}, err
		}
		if coverage.Superseded(r.Plan) {
			return output.Step{}, command.Exitf(command.ExitFailed, "backups are suspended, because %s: %s",
				coverage.SupersededReason, coverage.SupersededRemedy)
		}
		if r.Plan == nil || r.Plan.Schedule.Suspended {
			return output.Step{}, command.Exitf(command.ExitFailed, "backups were disabled or suspended meanwhile")
		}
		return judge(ctx, r.Plan)
	})
}

// requestBackupWork asks for a run, a check or a prune. Doing one twice does no harm, so a request whose outcome is unknown
// is repeated.
func requestBackupWork(
	ctx context.Context, a *command.App, client skep.DataBackupsClient, request *skep.ControlBackupsRequest,
) (*skep.ControlBackupsResponse, error) {
	response, err := client.ControlBackups(ctx, request)
	if !command.MayHaveBeenApplied(err) {
		return response, err
	}
	err = a.Poller.Follow(ctx, "backup", "swarmctl backup history", func(ctx context.Context) (_ output.Step, err error) {
		response, err = client.ControlBackups(ctx, request)
		return output.Step{Reached: true}, err
	})
	return response, err
}

func newBackupRunCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "run [VOLUME…]", Short: "Back up now, and wait for the result", Args: command.Arguments(0, -1),
		Long: `Back up all data now. If you name volumes or folders, only those and the other data of
their services are saved. The swarm's state is always included. If a backup is already
running, this one starts after it.

The backup continues if this command is interrupted. The exit status is 0 only if
everything was saved completely.`,
		Example: "  swarmctl backup run\n  swarmctl backup run shop_data",
		RunE: func(c *cobra.Command, args []string) error {
			request := &skep.ControlBackupsRequest{Action: skep.ControlBackupsRequest_RUN}
			for _, name := range args {
				request.Names = append(request.Names, dataName(name))
			}
			return WithBackups(a, func(client skep.DataBackupsClient) error { return runBackup(c.Context(), a, client, request) })
		},
	}
}

func runBackup(ctx context.Context, a *command.App, client skep.DataBackupsClient, request *skep.ControlBackupsRequest) error {
	started, err := requestBackupWork(ctx, a, client, request)
	if err != nil {
		return err
	}
	var run *skep.JobRun
	var results []*skep.DataBackup
	err = AwaitBackupPlan(ctx, a, client, func(ctx context.Context, plan *skep.BackupPlan) (output.Step, error) {
		if started.Busy {
			next, err := client.ControlBackups(ctx, request)
			started = cmp.Or(next, started)
			return output.Step{Text: "another backup is running" + BackupWaitingText(plan)}, err
		}
		number := schedule.LastRun(started.Plan.Schedule).GetNumber()
		if run = state.RunOf(plan.Schedule, &api.Version{Index: number}); run == nil {
			return output.Step{}, command.Exitf(command.ExitNotFound, "the swarm no longer knows run %d: see 'swarmctl backup ls'", number)
		}
		list, err := client.ListBackups(ctx, &skep.ListBackupsRequest{})
		results = slices.DeleteFunc(list.GetBackups(), func(b *skep.DataBackup) bool { return b.Run != number })
		if run.Result != skep.JobRun_RUNNING && plan.RetentionError != "" {
			a.Warn("old snapshots could not be removed: " + plan.RetentionError)
		}
		if run.Result == skep.JobRun_SUCCEEDED && coverage.Damage(plan) != "" {
			a.Warn("the repository counts as damaged until 'swarmctl backup check' passes: " + coverage.RepairAdvice)
		}
		text := fmt.Sprintf("run %d %s, %d done", number, schedule.ResultText(run), len(results))
		if run.Result == skep.JobRun_RUNNING {
			text += BackupWaitingText(plan)
		}
		return output.Step{Text: text, Reached: run.Result != skep.JobRun_RUNNING}, err
	})
	if err != nil {
		return err
	}
	var failures []string
	for _, b := range results {
		if why := cmp.Or(b.Obstacle, b.Error); why != "" {
			failures = append(failures, escape.Line(fmt.Sprintf("  %s: %s", coverage.Title(b.Name), why)))
		} else {
			fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Saved %s (%s, %s)", coverage.Title(b.Name), output.BytesText(int64(b.SizeBytes)), backupMethod(b))))
		}
		if b.Warning != "" {
			a.Warn(coverage.Title(b.Name) + " has " + b.Warning)
		}
		if text := crashText(b.Context); text != "" && b.Error == "" {
			a.Warn(coverage.Title(b.Name) + " was " + text)
		}
	}
	for _, p := range coverage.LongPauses(results) {
		a.Warn(p.String() + ": " + problem.PauseLong.Remedy(""))
	}
	adviseOnFolders(ctx, a, results)
	switch {
	case run.Result == skep.JobRun_SUCCEEDED:
		return nil
	case len(failures) == 0:
		return command.Exitf(command.ExitFailed, "the backup failed: %s", escape.Line(run.Error))
	}
	return command.Exitf(command.ExitFailed, "the backup failed:\n%s", strings.Join(failures, "\n"))
}

// BackupWaitingText continues a sentence about the run in progress.
func BackupWaitingText(plan *skep.BackupPlan) string {
	if plan.WaitingFor == "" {
		return ""
	}
	return ", waiting for " + escape.Line(plan.WaitingFor)
}

func backupMethod(b *skep.DataBackup) string {
	apart := ""
	if b.ExpiredPause != "" {
		apart = ", apart from its stack"
	}
	switch b.Method {
	case skep.BackupMethod_BACKUP_METHOD_PAUSED:
		return fmt.Sprintf("paused %.1fs", b.PausedSeconds) + apart
	case skep.BackupMethod_BACKUP_METHOD_UNCHANGED:
		return "no pause needed" + apart
	default:
		return coverage.MethodName(b.Method)
	}
}

func newBackupHistoryCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "history", Short: "Show the backup settings and recent runs", Args: command.Arguments(0, 0),
		Example: "  swarmctl backup history",
		RunE: func(c *cobra.Command, _ []string) error {
			return WithBackups(a, func(client skep.DataBackupsClient) error {
				r, err := client.GetBackupPlan(c.Context(), &skep.GetBackupPlanRequest{})
				switch {
				case err != nil:
					return err
				case r.Plan == nil:
					return errNoBackups
				case a.Format == "json":
					return output.Inspect(a.Console, r.Plan, nil)
				}
				printBackupPlan(a, r.Plan)
				fmt.Fprintln(a.Out)
				return output.PrintTable(a.Console, r.Plan.Schedule.Runs, backupRunColumns(r.Plan))
			})
		},
	}
}

// backupRunColumns tells the runs that have saved only one stack from the others.
func backupRunColumns(plan *skep.BackupPlan) []output.Column[*skep.JobRun] {
	columns := servicecmd.JobRunColumns(plan.Schedule)
	if len(plan.Updates) == 0 {
		return columns
	}
	return slices.Insert(columns, 2, output.Column[*skep.JobRun]{Title: "ONLY STACK", Value: func(r *skep.JobRun) string {
		return coverage.UpdateBackupOfRun(plan, r.Number).GetStack()
	}})
}

func printBackupPlan(a *command.App, plan *skep.BackupPlan) {
	next := "next at " + output.TimeInZone(plan.Schedule.NextAt, plan.Schedule)
	if plan.Schedule.Suspended {
		next = "suspended until 'swarmctl backup resume'"
	}
	keep := retentionText(plan.Keep)
	if plan.AppendOnly {
		keep = "everything: the storage is append-only, so removing old backups is left to you"
	}
	lines := []string{
		"Repository: " + plan.Location,
		fmt.Sprintf("Schedule:   %s, %s", plan.Schedule.Expression, next),
		"Keep:       " + keep,
	}
	if plan.CheckedAt != nil {
		lines = append(lines, fmt.Sprintf("Checked:    %s, %s",
			output.TimeInZone(plan.CheckedAt, plan.Schedule), cmp.Or(plan.Damage, plan.CheckError, "no errors")))
	}
	if plan.WaitingFor != "" {
		lines = append(lines, fmt.Sprintf("Waiting:    since %s, for %s", output.TimeInZone(plan.WaitingSince, plan.Schedule), plan.WaitingFor))
	}
	for _, line := range lines {
		fmt.Fprintln(a.Out, escape.Line(line))
	}
}
