package servicecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/jobs/schedule"
	"skep/internal/state"
	"skep/model"
)

func newJobStopCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "stop JOB…", Short: "Stop the run in progress of scheduled jobs", Args: command.Arguments(1, -1),
		Long: `Stop the run in progress of scheduled jobs, and wait until its tasks have ended.

The run counts as failed. The schedule continues with its next time, unless you also
use 'swarmctl job suspend'. A job without a run in progress is left as it is.`,
		Example: "  swarmctl job stop shop_backup",
	}
	waiting.RegisterDetach(c.Flags())
	waiting.RegisterTimeout(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		return command.ForEach(c.Context(), a, JobFinder(control), args, func(s *api.Service) error {
			if err := stopRun(c.Context(), a, s); err != nil {
				return err
			}
			fmt.Fprintln(a.Out, s.Id)
			if waiting.Detach {
				return nil
			}
			return awaitRunStopped(c.Context(), a, control, s, waiting)
		})
	}
	return c
}

// stopRun ends the run of the iteration that svc had when it was read.
func stopRun(ctx context.Context, a *command.App, svc *api.Service) error {
	name := command.ServiceName(svc)
	if !state.Scheduled(svc.Spec) {
		return fmt.Errorf("job %s has no schedule: 'swarmctl job rm %[1]s' stops and removes it", name)
	}
	schedules, err := schedulesOf(ctx, a.Conn, svc)
	if err != nil {
		return err
	}
	run := state.RunOf(schedules[svc.Id], svc.GetJobStatus().GetJobIteration())
	if run.GetResult() != skep.JobRun_RUNNING {
		a.Warn("job " + name + " has no run in progress")
		return nil
	}
	client := skep.NewJobRunsClient(command.RetryingConn{ClientConnInterface: a.Conn.GRPC, Notices: a.Conn.Notices})
	r, err := client.StopRun(ctx, &skep.StopRunRequest{ServiceId: svc.Id, Number: run.Number})
	if err != nil {
		return err
	}
	if r.Run.GetResult() != skep.JobRun_FAILED {
		a.Warn(fmt.Sprintf("job %s: run %d had already %s", name, run.Number, schedule.ResultText(r.Run)))
	}
	return nil
}

// awaitRunStopped waits until the tasks of the iteration of svc have ended, except on nodes that are down.
func awaitRunStopped(ctx context.Context, a *command.App, control api.ControlClient, svc *api.Service, flags command.WaitFlags) error {
	name := command.ServiceName(svc)
	var latest *skep.ServiceConvergence
	err := a.Poller.Await(ctx, command.Operation{
		Name: name, What: "the tasks of job " + name + " to stop", See: "swarmctl job ps " + name, Flags: flags,
		Poll: func(ctx context.Context) (output.Step, error) {
			filters := &api.ListTasksRequest_Filters{ServiceIds: []string{svc.Id}}
			listed, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
			if err != nil {
				return output.Step{}, err
			}
			// The status is read second, so it counts every task that was no longer listed as wanted.
			statuses, err := a.Conn.Convergence(ctx, svc)
			latest = statuses[svc.Id]
			left := int(latest.GetStopping())
			for _, t := range listed.Tasks {
				if model.Wanted(t.DesiredState) && !model.Terminal(t.GetStatus().GetState()) && !state.OfEarlierRun(svc, t) {
					left++
				}
			}
			return output.Step{Text: output.TaskCount(left) + " left", Reached: left == 0, Delayed: latest.GetWithdrawn() > 0}, err
		},
	})
	if err == nil {
		warnUnreached(a.Console, "job "+name, latest)
	}
	return err
}
