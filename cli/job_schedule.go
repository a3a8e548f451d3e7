package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func (c *connection) schedules() (skep.SchedulesClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewSchedulesClient(retryingConn{conn, c.notices}), nil
}

// schedulesOf returns the schedules by service ID. It asks the manager only if one of the jobs has one.
func (c *connection) schedulesOf(ctx context.Context, jobs ...*api.Service) (map[string]*skep.JobSchedule, error) {
	byID := map[string]*skep.JobSchedule{}
	if !slices.ContainsFunc(jobs, func(s *api.Service) bool { return state.Scheduled(s.Spec) }) {
		return byID, nil
	}
	client, err := c.schedules()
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
func withScheduleColumns(columns []column[*api.Service], of map[string]*skep.JobSchedule) []column[*api.Service] {
	if len(of) == 0 {
		return columns
	}
	return slices.Insert(columns, len(columns)-2, []column[*api.Service]{
		{"RESULT", func(s *api.Service) string { return schedule.ResultText(schedule.LastRun(of[s.Id])) }},
		{"SCHEDULE", func(s *api.Service) string { return of[s.Id].GetExpression() }},
		{"NEXT", func(s *api.Service) string {
			if of[s.Id].GetSuspended() {
				return "suspended"
			}
			return timeInZone(of[s.Id].GetNextAt(), of[s.Id])
		}},
	}...)
}

// timeInZone formats t in the time zone of a schedule.
func timeInZone(t *timestamppb.Timestamp, j *skep.JobSchedule) string {
	if t == nil {
		return ""
	}
	zone, _ := time.LoadLocation(j.GetTimezone())
	return t.AsTime().In(cmp.Or(zone, time.UTC)).Format("2006-01-02 15:04 MST")
}

// runScheduled starts a run of a scheduled job and waits for its result.
func (a *app) runScheduled(ctx context.Context, svc *api.Service, flags waitFlags) error {
	client, err := a.conn.schedules()
	if err != nil {
		return err
	}
	started, err := client.RunJob(ctx, &skep.RunJobRequest{ServiceId: svc.Id})
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out, svc.Id)
	if flags.detach {
		return nil
	}
	name := serviceName(svc)
	see := "swarmctl job history " + name
	poll := func(ctx context.Context) (step, error) {
		schedules, err := a.conn.schedulesOf(ctx, svc)
		run := state.RunOf(schedules[svc.Id], &api.Version{Index: started.Number})
		text := fmt.Sprintf("run %d %s", started.Number, schedule.ResultText(run))
		switch {
		case err != nil:
			return step{}, err
		case run == nil:
			return step{}, exitf(ExitNotFound, "job %s or its schedule was removed while waiting", name)
		case schedule.Failed(run):
			return step{}, exitf(ExitFailed, "job %s: %s: %s\nSee '%s'.", name, text, escape.Line(run.Error), see)
		}
		return step{text: text, reached: run.Result == skep.JobRun_SUCCEEDED}, nil
	}
	return a.poller.await(ctx, operation{
		name: name, what: "job " + name + " to complete", see: see, flags: flags, poll: poll,
	})
}

func newJobSuspendCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "suspend JOB…", Short: "Stop starting the runs of scheduled jobs", Args: arguments(1, -1),
		Long: `Stop starting the runs of scheduled jobs until they are resumed.

A run in progress continues, and 'swarmctl job run' still starts one. A deployment
does not resume a job.`,
		Example: "  swarmctl job suspend shop_backup",
		RunE:    func(c *cobra.Command, args []string) error { return a.suspendJobs(c.Context(), args, false) },
	}
}

func newJobResumeCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "resume JOB…", Short: "Resume scheduled jobs at their next time", Args: arguments(1, -1),
		Example: "  swarmctl job resume shop_backup",
		RunE:    func(c *cobra.Command, args []string) error { return a.suspendJobs(c.Context(), args, true) },
	}
}

func (a *app) suspendJobs(ctx context.Context, names []string, resume bool) error {
	control, err := a.conn.control()
	if err != nil {
		return err
	}
	client, err := a.conn.schedules()
	if err != nil {
		return err
	}
	return each(ctx, a, jobFinder(control), names, func(s *api.Service) error {
		_, err := client.SuspendJob(ctx, &skep.SuspendJobRequest{ServiceId: s.Id, Resume: resume})
		if err == nil {
			fmt.Fprintln(a.Out, s.Id)
		}
		return err
	})
}

func newJobHistoryCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "history JOB", Short: "List the recent runs of a scheduled job", Args: arguments(1, 1),
		Long: `List the last five runs of a scheduled job, its last failure, and the times that
started no run. 'swarmctl task logs TASK' shows the output of a run's last task.`,
		Example: "  swarmctl job history shop_backup",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			svc, err := jobFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if !state.Scheduled(svc.Spec) {
				return fmt.Errorf("job %s has no schedule and keeps only its latest run: see 'swarmctl job ps %[1]s'",
					serviceName(svc))
			}
			schedules, err := a.conn.schedulesOf(c.Context(), svc)
			if err != nil {
				return err
			}
			return a.printRuns(schedules[svc.Id])
		},
	}
}

func (c *console) printRuns(j *skep.JobSchedule) error {
	if c.format == "json" {
		return writeJSONArray(c.Out, j.GetRuns())
	}
	columns := runColumns(j)
	return rows(c, j.GetRuns(), slices.Insert(columns, len(columns)-1, column[*skep.JobRun]{"TASK", func(r *skep.JobRun) string {
		if len(r.TaskIds) == 0 {
			return ""
		}
		return r.TaskIds[len(r.TaskIds)-1]
	}}))
}

// runColumns returns the columns for the runs of a job, or of the backups.
func runColumns(j *skep.JobSchedule) []column[*skep.JobRun] {
	return []column[*skep.JobRun]{
		{"RUN", func(r *skep.JobRun) string {
			if r.StartedAt == nil {
				return "-"
			}
			return strconv.FormatUint(r.Number, 10)
		}},
		{"SCHEDULED", func(r *skep.JobRun) string { return cmp.Or(timeInZone(r.ScheduledAt, j), "on request") }},
		{"STARTED", func(r *skep.JobRun) string { return age(time.Now(), r.StartedAt) }},
		{"TOOK", schedule.TookText},
		{"RESULT", schedule.ResultText},
		{"ERROR", (*skep.JobRun).GetError},
	}
}
