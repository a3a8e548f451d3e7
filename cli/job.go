package cli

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
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

func newJobCommand(a *app) *cobra.Command {
	return commandGroup("job", "Manage jobs",
		newJobRunCommand(a), newJobListCommand(a), newJobPsCommand(a), newJobRemoveCommand(a),
		newJobHistoryCommand(a), newJobStopCommand(a), newJobSuspendCommand(a), newJobResumeCommand(a))
}

func newJobRunCommand(a *app) *cobra.Command {
	var times uint64
	var global bool
	var waiting waitFlags
	c := &cobra.Command{
		Use:   "run NAME [--image IMAGE | --process CMD] [flags] [-- ARGS…]",
		Short: "Run a job and wait for it to complete",
		Long: `Run a job and wait for it to complete.

A failed task is retried three times; --restart-max-attempts changes that (0 for
no limit). The exit status is 0 if all tasks complete and 3 if one fails permanently.

A job and its results are kept until it is removed. Without --image or --process,
the existing job of that name runs again.

With --label skep.schedule="30 2 * * *", the job is created to run on that schedule.

` + specSyntaxHelp,
		Example: `  swarmctl job run migrate --image shop:7 -- ./migrate
  swarmctl job run sums --process ./sums --times 100 --max-concurrent 10 --restart-max-attempts 3
  swarmctl job run clean --process ./clean --global
  swarmctl job run migrate`,
	}
	flags := newSpecFlags(c.Flags())
	c.Flags().VisitAll(func(f *pflag.Flag) { // a job is rerun, never updated or rolled back
		f.Hidden = f.Name == "mode" || f.Name == "replicas" || strings.HasPrefix(f.Name, "update-") || strings.HasPrefix(f.Name, "rollback-")
	})
	c.Flags().Uint64Var(&times, "times", 1, "Run `N` tasks to completion")
	c.Flags().BoolVar(&global, "global", false, "Run one task on every node")
	waiting.register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		before, after := splitAtDash(c, args)
		if len(before) != 1 {
			return usageError(c, fmt.Errorf("expected one job, got %d arguments", len(before)))
		}
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		if !c.Flags().Changed("image") && !c.Flags().Changed("process") {
			if other := changedExcept(c, "detach", "timeout", "stable", "quiet"); other != "" || len(after) > 0 {
				return fmt.Errorf("an existing job reruns unchanged: omit %s, or change it with 'swarmctl service update %s'", cmp.Or(other, "the arguments after --"), before[0])
			}
			return a.runAgain(c.Context(), control, before[0], waiting)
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
		d := newDraft(spec, a.console, control)
		d.registries = skep.NewRegistriesClient(a.conn.grpc)
		if err := flags.apply(c.Context(), d, after); err != nil {
			return err
		}
		r, err := control.CreateService(c.Context(), &api.CreateServiceRequest{Spec: d.spec})
		if err != nil {
			return err
		}
		d.printWarnings(c.Context())
		fmt.Fprintln(a.Out, r.Service.Id)
		return a.wait(c.Context(), r.Service, waiting)
	}
	return c
}

// jobFinder finds services that are jobs.
func jobFinder(control api.ControlClient) finder[*api.Service] {
	f := serviceFinder(control)
	f.kind = "job"
	get, list := f.get, f.list
	f.get = func(ctx context.Context, id string) (*api.Service, error) {
		s, err := get(ctx, id)
		if err == nil && !model.Job(s.GetSpec()) {
			err = status.Errorf(codes.NotFound, "%s is a long-running service, not a job", serviceName(s))
		}
		return s, err
	}
	f.list = func(ctx context.Context, q query) ([]*api.Service, error) {
		all, err := list(ctx, q)
		return slices.DeleteFunc(all, func(s *api.Service) bool { return !model.Job(s.GetSpec()) }), err
	}
	return f
}

// runAgain starts a new iteration of an existing job.
func (a *app) runAgain(ctx context.Context, control api.ControlClient, name string, waiting waitFlags) error {
	s, err := serviceFinder(control).find(ctx, name)
	switch {
	case status.Code(err) == codes.NotFound || ExitStatus(err) == ExitNotFound:
		return fmt.Errorf("there is no job %s to run again; to create it, specify --image IMAGE for a container or --process CMD for a native process", name)
	case err != nil:
		return err
	case !model.Job(s.GetSpec()):
		return fmt.Errorf("%s is a long-running service, not a job: restart it with 'swarmctl service restart %[1]s'", name)
	case state.Scheduled(s.GetSpec()):
		return a.runScheduled(ctx, s, waiting)
	}
	again, err := updateService(ctx, control, s, s.Spec, api.UpdateServiceRequest_NONE)
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out, again.Id)
	return a.wait(ctx, again, waiting)
}

func newJobListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := serviceFilters()
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List jobs", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.ListServices(c.Context(), &api.ListServicesRequest{})
			if err != nil {
				return err
			}
			jobs := slices.DeleteFunc(r.Services, func(s *api.Service) bool { return !model.Job(s.GetSpec()) })
			slices.SortStableFunc(jobs, func(x, y *api.Service) int { return strings.Compare(serviceName(x), serviceName(y)) })
			statuses, err := a.conn.listedStatuses(c.Context(), jobs...)
			if err != nil {
				return err
			}
			schedules, err := a.conn.schedulesOf(c.Context(), jobs...)
			if err != nil {
				return err
			}
			now := time.Now()
			columns := []column[*api.Service]{
				{"ID", (*api.Service).GetId},
				{"NAME", serviceName},
				{"COMPLETED", func(s *api.Service) string {
					return fmt.Sprintf("%d/%d", statuses[s.Id].GetCompleted(), statuses[s.Id].GetDesired())
				}},
				{"RUNNING", func(s *api.Service) string { return strconv.FormatUint(statuses[s.Id].GetRunning(), 10) }},
				{"STARTED", func(s *api.Service) string { return age(now, s.GetJobStatus().GetLastExecution()) }},
				{"RUNS", func(s *api.Service) string { return options.truncate(workload(s.GetSpec().GetTask())) }},
				{"ERROR", func(s *api.Service) string { return statuses[s.Id].GetReason() }},
			}
			return list(a.console, options, jobs, listing[*api.Service]{
				filters: supported, labels: specLabels[*api.Service], columns: withScheduleColumns(columns, schedules),
			})
		},
	}
	addListFlags(c, &options, supported)
	return c
}

func newJobPsCommand(a *app) *cobra.Command {
	c := newPsCommand(a, jobFinder, lastAttempts)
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

func newJobRemoveCommand(a *app) *cobra.Command {
	c := newRemoveServicesCommand(a, jobFinder)
	c.Use, c.Short = "rm JOB…", "Remove one or more jobs"
	return c
}
