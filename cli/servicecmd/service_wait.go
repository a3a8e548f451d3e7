package servicecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

func newServiceWaitCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "wait SERVICE…", Short: "Wait for one or more services to converge", Args: command.Arguments(1, -1),
		Example: "  swarmctl service wait --timeout 1m web",
	}
	waiting.RegisterTimeout(c.Flags())
	waiting.RegisterStable(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		return command.ForEach(c.Context(), a, command.ServiceFinder(control), args, func(s *api.Service) error {
			return waitForService(c.Context(), a, s, waiting)
		})
	}
	return c
}

// waitForService polls a service until it converges, fails or the timeout expires.
func waitForService(ctx context.Context, a *command.App, svc *api.Service, flags command.WaitFlags) error {
	err := awaitService(ctx, a, svc, flags)
	if status := command.ExitStatus(err); status == command.ExitFailed || status == command.ExitTimeout {
		return command.Exitf(status, "%s%s", err, liveFilesAdvice(ctx, a, svc.Id, converge.ExpectsRollback(svc)))
	}
	return err
}

func awaitService(ctx context.Context, a *command.App, svc *api.Service, flags command.WaitFlags) error {
	w := converge.NewWaiter(svc.GetSpec(), converge.ExpectsRollback(svc), flags.Stable)
	var latest *skep.ServiceConvergence
	var err error
	switch {
	case !flags.Detach:
		err = a.Poller.Await(ctx, command.Operation{
			Name: w.Name, What: w.Kind + " " + w.Name + " to " + w.Goal, See: "swarmctl service explain " + w.Name, Flags: flags,
			Interval: 100 * time.Millisecond,
			Poll: func(ctx context.Context) (output.Step, error) {
				statuses, err := a.Conn.Convergence(ctx, svc)
				if err != nil {
					return output.Step{}, err
				}
				latest = statuses[svc.Id]
				switch p, failure := w.Step(time.Now(), latest); {
				case failure == nil:
					return output.Step{Text: p.Text, Done: p.Done, All: p.All, Reached: p.Reached, Delayed: p.Delayed, Wait: output.WaitOf(latest.Wait)}, nil
				case failure.Removed:
					return output.Step{}, command.Exitf(command.ExitNotFound, "%s", failure.Text)
				default:
					return output.Step{}, command.Exitf(command.ExitFailed, "%s", failure.Text)
				}
			},
		})
	case model.IsGlobal(svc.GetSpec()):
		statuses, _ := a.Conn.Convergence(ctx, svc) // only for the warning; the change itself succeeded
		latest = statuses[svc.Id]
	}
	if latest.GetState() == skep.ServiceConvergence_CONVERGED && latest.Reason != "" {
		a.Warn(fmt.Sprintf("%s %s: %s", w.Kind, w.Name, latest.Reason))
	}
	if state.StackStopped(svc.GetSpec()) {
		if model.Job(svc.GetSpec()) && !state.Scheduled(svc.GetSpec()) {
			return fmt.Errorf("job %s did not run, because it was stopped with its stack: deploy the stack to run it", w.Name)
		}
		a.Warn(fmt.Sprintf("%s %s is stopped with its stack, and runs no task until 'swarmctl stack start'", w.Kind, w.Name))
	}
	if exited := converge.Exited(svc.GetSpec(), latest); err == nil && exited != "" {
		a.Warn(fmt.Sprintf("%s %s: %s", w.Kind, w.Name, exited))
	}
	if err == nil && !flags.Detach && !state.Scheduled(svc.GetSpec()) {
		warnUnreached(a.Console, w.Kind+" "+w.Name, latest)
	}
	if command.ExitStatus(err) == command.ExitFailed {
		details := failureDetails(ctx, a, err.Error(), svc.Id, latest.GetFailedTaskId(), svc.GetMeta().GetUpdatedAt().AsTime())
		return command.Exitf(command.ExitFailed, "%s%s", err, details)
	}
	return err
}

// warnUnreached qualifies a success if a task may still run on a node that is down.
func warnUnreached(c *output.Console, subject string, status *skep.ServiceConvergence) {
	if text := converge.Unreached(status); text != "" {
		c.Warn(subject + ": " + text)
	}
}
