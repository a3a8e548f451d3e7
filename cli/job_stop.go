package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/model"
)

func newJobStopCommand(a *app) *cobra.Command {
	var waiting waitFlags
	c := &cobra.Command{
		Use: "stop JOB…", Short: "Stop the run in progress of scheduled jobs", Args: arguments(1, -1),
		Long: `Stop the run in progress of scheduled jobs, and wait until its tasks have ended.

The run counts as failed. The schedule continues with its next time, unless you also
use 'swarmctl job suspend'. A job without a run in progress is left as it is.`,
		Example: "  swarmctl job stop shop_backup",
	}
	waiting.registerDetach(c.Flags())
	waiting.registerTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		return each(c.Context(), a, jobFinder(control), args, func(s *api.Service) error {
			if err := a.stopRun(c.Context(), s); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, s.Id)
			if waiting.detach {
				return nil
			}
			return a.awaitRunStopped(c.Context(), control, s, waiting)
		})
	}
	return c
}

// stopRun ends the run of the iteration that svc had when it was read.
func (a *app) stopRun(ctx context.Context, svc *api.Service) error {
	name := serviceName(svc)
	if !state.Scheduled(svc.Spec) {
		return fmt.Errorf("job %s has no schedule: 'swarmctl job rm %[1]s' stops and removes it", name)
	}
	schedules, err := a.conn.schedulesOf(ctx, svc)
	if err != nil {
		return err
	}
	run := state.RunOf(schedules[svc.Id], svc.GetJobStatus().GetJobIteration())
	if run.GetResult() != skep.JobRun_RUNNING {
		a.warn("job " + name + " has no run in progress")
		return nil
	}
	client := skep.NewJobRunsClient(retryingConn{a.conn.grpc, a.conn.notices})
	r, err := client.StopRun(ctx, &skep.StopRunRequest{ServiceId: svc.Id, Number: run.Number})
	if err != nil {
		return err
	}
	if r.Run.GetResult() != skep.JobRun_FAILED {
		a.warn(fmt.Sprintf("job %s: run %d had already %s", name, run.Number, schedule.ResultText(r.Run)))
	}
	return nil
}

// awaitRunStopped waits until the tasks of the iteration of svc have ended, except on nodes that are down.
func (a *app) awaitRunStopped(ctx context.Context, control api.ControlClient, svc *api.Service, flags waitFlags) error {
	name := serviceName(svc)
	var latest *skep.ServiceConvergence
	err := a.poller.await(ctx, operation{
		name: name, what: "the tasks of job " + name + " to stop", see: "swarmctl job ps " + name, flags: flags,
		poll: func(ctx context.Context) (step, error) {
			filters := &api.ListTasksRequest_Filters{ServiceIds: []string{svc.Id}}
			listed, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
			if err != nil {
				return step{}, err
			}
			// The status is read second, so it counts every task that was no longer listed as wanted.
			statuses, err := a.conn.convergence(ctx, svc)
			latest = statuses[svc.Id]
			left := int(latest.GetStopping())
			for _, t := range listed.Tasks {
				if model.Wanted(t.DesiredState) && !model.Terminal(t.GetStatus().GetState()) && !state.OfEarlierRun(svc, t) {
					left++
				}
			}
			return step{text: taskCount(left) + " left", reached: left == 0, delayed: latest.GetWithdrawn() > 0}, err
		},
	})
	if err == nil {
		a.warnUnreached("job "+name, latest)
	}
	return err
}
