package cli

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
	"skep/internal/backup/coverage"
	"skep/internal/health/problem"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func newBackupCommand(a *app) *cobra.Command {
	return commandGroup("backup", "Back up the data of services and the swarm",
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

func (a *app) withBackups(f func(skep.DataBackupsClient) error) error {
	return withClient(a.conn, skep.NewDataBackupsClient, f)
}

// dataName returns the name of a volume, or the path of a folder as the swarm spells it.
func dataName(argument string) string {
	if path.IsAbs(argument) {
		return path.Clean(argument)
	}
	return argument
}

func newBackupControlCommand(a *app, verb, short string, action skep.ControlBackupsRequest_Action, done string) *cobra.Command {
	return &cobra.Command{
		Use: verb, Short: short, Args: arguments(0, 0), Example: "  swarmctl backup " + verb,
		RunE: func(c *cobra.Command, _ []string) error {
			return a.withBackups(func(client skep.DataBackupsClient) error {
				_, err := client.ControlBackups(c.Context(), &skep.ControlBackupsRequest{Action: action})
				if err == nil {
					fmt.Fprintln(a.Out, done)
				}
				return err
			})
		},
	}
}

// awaitPlan polls the plan of the backups until judge has seen enough.
func (a *app) awaitPlan(ctx context.Context, client skep.DataBackupsClient, judge func(context.Context, *skep.BackupPlan) (step, error)) error {
	return a.poller.follow(ctx, "backup", "swarmctl backup history", func(ctx context.Context) (step, error) {
		r, err := client.GetBackupPlan(ctx, &skep.GetBackupPlanRequest{})
		if err != nil {
			return step{}, err
		}
		if coverage.Superseded(r.Plan) {
			return step{}, exitf(ExitFailed, "backups are suspended, because %s: %s", coverage.SupersededReason, coverage.SupersededRemedy)
		}
		if r.Plan == nil || r.Plan.Schedule.Suspended {
			return step{}, exitf(ExitFailed, "backups were disabled or suspended meanwhile")
		}
		return judge(ctx, r.Plan)
	})
}

// requestBackupWork asks for a run, a check or a prune. Doing one twice does no harm, so a request whose outcome is unknown
// is repeated.
func (a *app) requestBackupWork(
	ctx context.Context, client skep.DataBackupsClient, request *skep.ControlBackupsRequest,
) (*skep.ControlBackupsResponse, error) {
	response, err := client.ControlBackups(ctx, request)
	if !mayHaveBeenApplied(err) {
		return response, err
	}
	err = a.poller.follow(ctx, "backup", "swarmctl backup history", func(ctx context.Context) (_ step, err error) {
		response, err = client.ControlBackups(ctx, request)
		return step{reached: true}, err
	})
	return response, err
}

func newBackupRunCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "run [VOLUME…]", Short: "Back up now, and wait for the result", Args: arguments(0, -1),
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
			return a.withBackups(func(client skep.DataBackupsClient) error { return a.runBackup(c.Context(), client, request) })
		},
	}
}

func (a *app) runBackup(ctx context.Context, client skep.DataBackupsClient, request *skep.ControlBackupsRequest) error {
	started, err := a.requestBackupWork(ctx, client, request)
	if err != nil {
		return err
	}
	var run *skep.JobRun
	var results []*skep.DataBackup
	err = a.awaitPlan(ctx, client, func(ctx context.Context, plan *skep.BackupPlan) (step, error) {
		if started.Busy {
			next, err := client.ControlBackups(ctx, request)
			started = cmp.Or(next, started)
			return step{text: "another backup is running" + waitingText(plan)}, err
		}
		number := schedule.LastRun(started.Plan.Schedule).GetNumber()
		if run = state.RunOf(plan.Schedule, &api.Version{Index: number}); run == nil {
			return step{}, exitf(ExitNotFound, "the swarm no longer knows run %d: see 'swarmctl backup ls'", number)
		}
		list, err := client.ListBackups(ctx, &skep.ListBackupsRequest{})
		results = slices.DeleteFunc(list.GetBackups(), func(b *skep.DataBackup) bool { return b.Run != number })
		if run.Result != skep.JobRun_RUNNING && plan.RetentionError != "" {
			a.warn("old snapshots could not be removed: " + plan.RetentionError)
		}
		if run.Result == skep.JobRun_SUCCEEDED && coverage.Damage(plan) != "" {
			a.warn("the repository counts as damaged until 'swarmctl backup check' passes: " + coverage.RepairAdvice)
		}
		text := fmt.Sprintf("run %d %s, %d done", number, schedule.ResultText(run), len(results))
		if run.Result == skep.JobRun_RUNNING {
			text += waitingText(plan)
		}
		return step{text: text, reached: run.Result != skep.JobRun_RUNNING}, err
	})
	if err != nil {
		return err
	}
	var failures []string
	for _, b := range results {
		if why := cmp.Or(b.Obstacle, b.Error); why != "" {
			failures = append(failures, escape.Line(fmt.Sprintf("  %s: %s", coverage.Title(b.Name), why)))
		} else {
			fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Saved %s (%s, %s)", coverage.Title(b.Name), bytesText(int64(b.SizeBytes)), backupMethod(b))))
		}
		if b.Warning != "" {
			a.warn(coverage.Title(b.Name) + " has " + b.Warning)
		}
		if text := crashText(b.Context); text != "" && b.Error == "" {
			a.warn(coverage.Title(b.Name) + " was " + text)
		}
	}
	for _, p := range coverage.LongPauses(results) {
		a.warn(p.String() + ": " + problem.PauseLong.Remedy(""))
	}
	a.adviseOnFolders(ctx, results)
	switch {
	case run.Result == skep.JobRun_SUCCEEDED:
		return nil
	case len(failures) == 0:
		return exitf(ExitFailed, "the backup failed: %s", escape.Line(run.Error))
	}
	return exitf(ExitFailed, "the backup failed:\n%s", strings.Join(failures, "\n"))
}

// waitingText continues a sentence about the run in progress.
func waitingText(plan *skep.BackupPlan) string {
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

func newBackupHistoryCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "history", Short: "Show the backup settings and recent runs", Args: arguments(0, 0),
		Example: "  swarmctl backup history",
		RunE: func(c *cobra.Command, _ []string) error {
			return a.withBackups(func(client skep.DataBackupsClient) error {
				r, err := client.GetBackupPlan(c.Context(), &skep.GetBackupPlanRequest{})
				switch {
				case err != nil:
					return err
				case r.Plan == nil:
					return errNoBackups
				case a.format == "json":
					return inspect(a.console, r.Plan, nil)
				}
				a.printBackupPlan(r.Plan)
				fmt.Fprintln(a.Out)
				return rows(a.console, r.Plan.Schedule.Runs, backupRunColumns(r.Plan))
			})
		},
	}
}

// backupRunColumns tells the runs that have saved only one stack from the others.
func backupRunColumns(plan *skep.BackupPlan) []column[*skep.JobRun] {
	columns := runColumns(plan.Schedule)
	if len(plan.Updates) == 0 {
		return columns
	}
	return slices.Insert(columns, 2, column[*skep.JobRun]{"ONLY STACK", func(r *skep.JobRun) string {
		return coverage.UpdateBackupOfRun(plan, r.Number).GetStack()
	}})
}

func (a *app) printBackupPlan(plan *skep.BackupPlan) {
	next := "next at " + timeInZone(plan.Schedule.NextAt, plan.Schedule)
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
		lines = append(lines, fmt.Sprintf("Checked:    %s, %s", timeInZone(plan.CheckedAt, plan.Schedule), cmp.Or(plan.Damage, plan.CheckError, "no errors")))
	}
	if plan.WaitingFor != "" {
		lines = append(lines, fmt.Sprintf("Waiting:    since %s, for %s", timeInZone(plan.WaitingSince, plan.Schedule), plan.WaitingFor))
	}
	for _, line := range lines {
		fmt.Fprintln(a.Out, escape.Line(line))
	}
}
