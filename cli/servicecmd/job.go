package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/specflags"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

// NewJobCommand returns "swarmctl job" and its subcommands.
func NewJobCommand(a *command.App) *cobra.Command {
	return command.NewGroup("job", "Manage jobs",
		newJobRunCommand(a), newJobListCommand(a), newJobPsCommand(a), newJobRemoveCommand(a),
		newJobHistoryCommand(a), newJobStopCommand(a), newJobSuspendCommand(a), newJobResumeCommand(a))
}

func newJobRunCommand(a *command.App) *cobra.Command {
	var times uint64
	var global bool
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use:   "run NAME [--image IMAGE | --process CMD] [flags] [-- ARGS…]",
		Short: "Run a job and wait for it to complete",
		Long: `Run a job and wait for it to complete.

A failed task is retried three times; --restart-max-attempts changes that (0 for
no limit). The exit status is 0 if all tasks complete and 3 if one fails permanently.

A job and its results are kept until it is removed. Without --image or --process,
the existing job of that name runs again.

With --label skep.schedule="30 2 * * *", the job is created to run on that schedule.

` + specflags.SyntaxHelp,
		Example: `  swarmctl job run migrate --image shop:7 -- ./migrate
  swarmctl job run sums --process ./sums --times 100 --max-concurrent 10 --restart-max-attempts 3
  swarmctl job run clean --process ./clean --global
  swarmctl job run migrate`,
	}
	flags := specflags.New(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) { // a job is rerun, never updated or rolled back
		f.Hidden = f.Name == "mode" || f.Name == "replicas" || strings.HasPrefix(f.Name, "update-") || strings.HasPrefix(f.Name, "rollback-")
	})
	c.Flags().Uint64Var(&times, "times", 1, "Run `N` tasks to completion")
	c.Flags().BoolVar(&global, "global", false, "Run one task on every node")
	waiting.Register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		before, after := splitAtDash(c, args)
		if len(before) != 1 {
			return command.UsageError(c, fmt.Errorf("expected one job, got %d arguments", len(before)))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		if !c.Flags().Changed("image") && !c.Flags().Changed("process") {
			if other := command.ChangedExcept(c, "detach", "timeout", "stable", "quiet"); other != "" || len(after) > 0 {
				return fmt.Errorf("an existing job reruns unchanged: omit %s, or change it with 'swarmctl service update %s'", cmp.Or(other, "the arguments after --"), before[0])
			}
			return runAgain(c.Context(), a, control, before[0], waiting)
		}
		spec := &api.ServiceSpec{
			Annotations: &api.Annotations{Name: before[0]},
			Task:        &api.TaskSpec{Restart: &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE, MaxAttempts: 3}},
			Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{MaxConcurrent: times, TotalCompletions: times}},
		}
		if global {
			if c.Flags().Changed("times") {
				return fmt.Errorf("--times cannot be combined with --global, which runs one task on every node")
			}
			spec.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}}
		}
		d := specflags.NewDraft(spec, a.Console, control)
		d.Registries = skep.NewRegistriesClient(a.Conn.GRPC)
		if err := flags.Apply(c.Context(), d, after); err != nil {
			return err
		}
		r, err := control.CreateService(c.Context(), &api.CreateServiceRequest{Spec: d.Spec})
		if err != nil {
			return err
		}
		d.PrintWarnings(c.Context())
		fmt.Fprintln(a.Out, r.Service.Id)
		return waitForService(c.Context(), a, r.Service, waiting)
	}
	return c
}

// JobFinder finds services that are jobs.
func JobFinder(control api.ControlClient) command.Finder[*api.Service] {
	f := command.ServiceFinder(control)
	f.Kind = "job"
	get, list := f.Get, f.List
	f.Get = func(ctx context.Context, id string) (*api.Service, error) {
		s, err := get(ctx, id)
		if err == nil && !model.Job(s.GetSpec()) {
			err = status.Errorf(codes.NotFound, "%s is a long-running service, not a job", command.ServiceName(s))
		}
		return s, err
	}
	f.List = func(ctx context.Context, q command.Query) ([]*api.Service, error) {
		all, err := list(ctx, q)
		return slices.DeleteFunc(all, func(s *api.Service) bool { return !model.Job(s.GetSpec()) }), err
	}
	return f
}

// runAgain starts a new iteration of an existing job.
func runAgain(ctx context.Context, a *command.App, control api.ControlClient, name string, waiting command.WaitFlags) error {
	s, err := command.ServiceFinder(control).Find(ctx, name)
	switch {
	case status.Code(err) == codes.NotFound || command.ExitStatus(err) == command.ExitNotFound:
		return fmt.Errorf("there is no job %s to run again; to create it, specify --image IMAGE for a container or --process CMD for a native process", name)
	case err != nil:
		return err
	case !model.Job(s.GetSpec()):
		return fmt.Errorf("%s is a long-running service, not a job: restart it with 'swarmctl service restart %[1]s'", name)
	case state.Scheduled(s.GetSpec()):
		return runScheduled(ctx, a, s, waiting)
	}
	again, err := updateService(ctx, control, s, s.Spec, api.UpdateServiceRequest_NONE)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out, again.Id)
	return waitForService(ctx, a, again, waiting)
}

func newJobListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := ServiceFilters()
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List jobs", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListServices(c.Context(), &api.ListServicesRequest{})
			if err != nil {
				return err
			}
			jobs := slices.DeleteFunc(r.Services, func(s *api.Service) bool { return !model.Job(s.GetSpec()) })
			slices.SortStableFunc(jobs, func(x, y *api.Service) int { return strings.Compare(command.ServiceName(x), command.ServiceName(y)) })
			statuses, err := a.Conn.ListedStatuses(c.Context(), jobs...)
			if err != nil {
				return err
			}
			schedules, err := schedulesOf(c.Context(), a.Conn, jobs...)
			if err != nil {
				return err
			}
			now := time.Now()
			columns := []output.Column[*api.Service]{
				{Title: "ID", Value: (*api.Service).GetId},
				{Title: "NAME", Value: command.ServiceName},
				{Title: "COMPLETED", Value: func(s *api.Service) string {
					return fmt.Sprintf("%d/%d", statuses[s.Id].GetCompleted(), statuses[s.Id].GetDesired())
				}},
				{Title: "RUNNING", Value: func(s *api.Service) string { return strconv.FormatUint(statuses[s.Id].GetRunning(), 10) }},
				{Title: "STARTED", Value: func(s *api.Service) string { return output.Age(now, s.GetJobStatus().GetLastExecution()) }},
				{Title: "RUNS", Value: func(s *api.Service) string { return options.Truncate(workload(s.GetSpec().GetTask())) }},
				{Title: "ERROR", Value: func(s *api.Service) string { return statuses[s.Id].GetReason() }},
			}
			return output.List(a.Console, options, jobs, output.Listing[*api.Service]{
				Filters: supported, Labels: output.SpecLabels[*api.Service], Columns: withScheduleColumns(columns, schedules),
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func newJobPsCommand(a *command.App) *cobra.Command {
	c := newPsCommand(a, JobFinder, lastAttempts)
	c.Use, c.Short = "ps JOB…", "List the tasks of one or more jobs"
	return c
}

// lastAttempts keeps only the newest task of each slot, unless all is set.
func lastAttempts(tasks []*api.Task, all bool) []*api.Task {
	last := map[string]*api.Task{}
	for _, t := range tasks {
		slot := describe.TaskName(t)
		if before := last[slot]; before == nil || model.ByCreation(before, t) < 0 {
			last[slot] = t
		}
	}
	return slices.DeleteFunc(tasks, func(t *api.Task) bool { return !all && last[describe.TaskName(t)] != t })
}

func newJobRemoveCommand(a *command.App) *cobra.Command {
	c := newRemoveServicesCommand(a, JobFinder)
	c.Use, c.Short = "rm JOB…", "Remove one or more jobs"
	return c
}
