package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func schedulesClient(c *command.Connection) (skep.SchedulesClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewSchedulesClient(command.RetryingConn{ClientConnInterface: conn, Notices: c.Notices}), nil
}

// schedulesOf returns the schedules by service ID. It asks the manager only if one of the jobs has one.
func schedulesOf(ctx context.Context, c *command.Connection, jobs ...*api.Service) (map[string]*skep.JobSchedule, error) {
	byID := map[string]*skep.JobSchedule{}
	if !slices.ContainsFunc(jobs, func(s *api.Service) bool { return state.Scheduled(s.Spec) }) {
		return byID, nil
	}
	client, err := schedulesClient(c)
	if err != nil {
		return nil, err
	}
	r, err := client.ListSchedules(ctx, &skep.ListSchedulesRequest{})
	for _, j := range r.GetSchedules() {
		byID[j.ServiceId] = j
	}
	return byID, err
}

// withScheduleColumns adds the columns of scheduled jobs, if there are any, before the last two.
func withScheduleColumns(columns []output.Column[*api.Service], of map[string]*skep.JobSchedule) []output.Column[*api.Service] {
	if len(of) == 0 {
		return columns
	}
	return slices.Insert(columns, len(columns)-2, []output.Column[*api.Service]{
		{Title: "RESULT", Value: func(s *api.Service) string { return schedule.ResultText(schedule.LastRun(of[s.Id])) }},
		{Title: "SCHEDULE", Value: func(s *api.Service) string { return of[s.Id].GetExpression() }},
		{Title: "NEXT", Value: func(s *api.Service) string {
			if of[s.Id].GetSuspended() {
				return "suspended"
			}
			return output.TimeInZone(of[s.Id].GetNextAt(), of[s.Id])
		}},
	}...)
}

// runScheduled starts a run of a scheduled job and waits for its result.
func runScheduled(ctx context.Context, a *command.App, svc *api.Service, flags command.WaitFlags) error {
	client, err := schedulesClient(a.Conn)
	if err != nil {
		return err
	}
	started, err := client.RunJob(ctx, &skep.RunJobRequest{ServiceId: svc.Id})
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out, svc.Id)
	if flags.Detach {
		return nil
	}
	name := command.ServiceName(svc)
	see := "swarmctl job history " + name
	poll := func(ctx context.Context) (output.Step, error) {
		schedules, err := schedulesOf(ctx, a.Conn, svc)
		run := state.RunOf(schedules[svc.Id], &api.Version{Index: started.Number})
		text := fmt.Sprintf("run %d %s", started.Number, schedule.ResultText(run))
		switch {
		case err != nil:
			return output.Step{}, err
		case run == nil:
			return output.Step{}, command.Exitf(command.ExitNotFound, "job %s or its schedule was removed while waiting", name)
		case schedule.Failed(run):
			return output.Step{}, command.Exitf(command.ExitFailed, "job %s: %s: %s\nSee '%s'.", name, text, escape.Line(run.Error), see)
		}
		return output.Step{Text: text, Reached: run.Result == skep.JobRun_SUCCEEDED}, nil
	}
	return a.Poller.Await(ctx, command.Operation{
		Name: name, What: "job " + name + " to complete", See: see, Flags: flags, Poll: poll,
	})
}

func newJobSuspendCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "suspend JOB…", Short: "Stop starting the runs of scheduled jobs", Args: command.Arguments(1, -1),
		Long: `Stop starting the runs of scheduled jobs until they are resumed.

A run in progress continues, and 'swarmctl job run' still starts one. A deployment
does not resume a job.`,
		Example: "  swarmctl job suspend shop_backup",
		RunE:    func(c *cobra.Command, args []string) error { return suspendJobs(c.Context(), a, args, false) },
	}
}

func newJobResumeCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "resume JOB…", Short: "Resume scheduled jobs at their next time", Args: command.Arguments(1, -1),
		Example: "  swarmctl job resume shop_backup",
		RunE:    func(c *cobra.Command, args []string) error { return suspendJobs(c.Context(), a, args, true) },
	}
}

func suspendJobs(ctx context.Context, a *command.App, names []string, resume bool) error {
	control, err := a.Conn.Control()
	if err != nil {
		return err
	}
	client, err := schedulesClient(a.Conn)
	if err != nil {
		return err
	}
	return command.ForEach(ctx, a, JobFinder(control), names, func(s *api.Service) error {
		_, err := client.SuspendJob(ctx, &skep.SuspendJobRequest{ServiceId: s.Id, Resume: resume})
		if err == nil {
			fmt.Fprintln(a.Out, s.Id)
		}
		return err
	})
}

func newJobHistoryCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "history JOB", Short: "List the recent runs of a scheduled job", Args: command.Arguments(1, 1),
		Long: `List the last five runs of a scheduled job, its last failure, and the times that
started no run. 'swarmctl task logs TASK' shows the output of a run's last task.`,
		Example: "  swarmctl job history shop_backup",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			svc, err := JobFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if !state.Scheduled(svc.Spec) {
				return fmt.Errorf("job %s has no schedule and keeps only its latest run: see 'swarmctl job ps %[1]s'",
					command.ServiceName(svc))
			}
			schedules, err := schedulesOf(c.Context(), a.Conn, svc)
			if err != nil {
				return err
			}
			return printRuns(a.Console, schedules[svc.Id])
		},
	}
}

func printRuns(c *output.Console, j *skep.JobSchedule) error {
	if c.Format == "json" {
		return output.WriteJSONArray(c.Out, j.GetRuns())
	}
	columns := JobRunColumns(j)
	task := output.Column[*skep.JobRun]{Title: "TASK", Value: func(r *skep.JobRun) string {
		if len(r.TaskIds) == 0 {
			return ""
		}
		return r.TaskIds[len(r.TaskIds)-1]
	}}
	return output.PrintTable(c, j.GetRuns(), slices.Insert(columns, len(columns)-1, task))
}

// JobRunColumns returns the columns for the runs of a job, or of the backups.
func JobRunColumns(j *skep.JobSchedule) []output.Column[*skep.JobRun] {
	return []output.Column[*skep.JobRun]{
		{Title: "RUN", Value: func(r *skep.JobRun) string {
			if r.StartedAt == nil {
				return "-"
			}
			return strconv.FormatUint(r.Number, 10)
		}},
		{Title: "SCHEDULED", Value: func(r *skep.JobRun) string { return cmp.Or(output.TimeInZone(r.ScheduledAt, j), "on request") }},
		{Title: "STARTED", Value: func(r *skep.JobRun) string { return output.Age(time.Now(), r.StartedAt) }},
		{Title: "TOOK", Value: schedule.TookText},
		{Title: "RESULT", Value: schedule.ResultText},
		{Title: "ERROR", Value: (*skep.JobRun).GetError},
	}
}
