package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/converge"
	"skep/internal/state"
	"skep/model"
)

func newServiceWaitCommand(a *app) *cobra.Command {
	var waiting waitFlags
	c := &cobra.Command{
		Use: "wait SERVICE…", Short: "Wait for one or more services to converge", Args: arguments(1, -1),
		Example: "  swarmctl service wait --timeout 1m web",
	}
	waiting.registerTimeout(c.Flags())
	waiting.registerStable(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		return each(c.Context(), a, serviceFinder(control), args, func(s *api.Service) error {
			return a.wait(c.Context(), s, waiting)
		})
	}
	return c
}

// wait polls a service until it converges, fails or the timeout expires.
func (a *app) wait(ctx context.Context, svc *api.Service, flags waitFlags) error {
	err := a.awaitService(ctx, svc, flags)
	if status := ExitStatus(err); status == ExitFailed || status == ExitTimeout {
		return exitf(status, "%s%s", err, a.liveFilesAdvice(ctx, svc.Id, converge.ExpectsRollback(svc)))
	}
	return err
}

func (a *app) awaitService(ctx context.Context, svc *api.Service, flags waitFlags) error {
	w := converge.NewWaiter(svc.GetSpec(), converge.ExpectsRollback(svc), flags.stable)
	var latest *skep.ServiceConvergence
	var err error
	switch {
	case !flags.detach:
		err = a.poller.await(ctx, operation{
			name: w.Name, what: w.Kind + " " + w.Name + " to " + w.Goal, see: "swarmctl service explain " + w.Name, flags: flags,
			interval: 100 * time.Millisecond,
			poll: func(ctx context.Context) (step, error) {
				statuses, err := a.conn.convergence(ctx, svc)
				if err != nil {
					return step{}, err
				}
				latest = statuses[svc.Id]
				switch p, failure := w.Step(time.Now(), latest); {
				case failure == nil:
					return step{text: p.Text, done: p.Done, all: p.All, reached: p.Reached, delayed: p.Delayed, wait: waitOf(latest.Wait)}, nil
				case failure.Removed:
					return step{}, exitf(ExitNotFound, "%s", failure.Text)
				default:
					return step{}, exitf(ExitFailed, "%s", failure.Text)
				}
			},
		})
	case model.IsGlobal(svc.GetSpec()):
		statuses, _ := a.conn.convergence(ctx, svc) // only for the warning; the change itself succeeded
		latest = statuses[svc.Id]
	}
	if latest.GetState() == skep.ServiceConvergence_CONVERGED && latest.Reason != "" {
		a.warn(fmt.Sprintf("%s %s: %s", w.Kind, w.Name, latest.Reason))
	}
	if state.StackStopped(svc.GetSpec()) {
		if model.Job(svc.GetSpec()) && !state.Scheduled(svc.GetSpec()) {
			return fmt.Errorf("job %s did not run, because it was stopped with its stack: deploy the stack to run it", w.Name)
		}
		a.warn(fmt.Sprintf("%s %s is stopped with its stack, and runs no task until 'swarmctl stack start'", w.Kind, w.Name))
	}
	if exited := converge.Exited(svc.GetSpec(), latest); err == nil && exited != "" {
		a.warn(fmt.Sprintf("%s %s: %s", w.Kind, w.Name, exited))
	}
	if err == nil && !flags.detach && !state.Scheduled(svc.GetSpec()) {
		a.warnUnreached(w.Kind+" "+w.Name, latest)
	}
	if ExitStatus(err) == ExitFailed {
		details := a.failureDetails(ctx, err.Error(), svc.Id, latest.GetFailedTaskId(), svc.GetMeta().GetUpdatedAt().AsTime())
		return exitf(ExitFailed, "%s%s", err, details)
	}
	return err
}

// warnUnreached qualifies a success if a task may still run on a node that is down.
func (c *console) warnUnreached(subject string, status *skep.ServiceConvergence) {
	if text := converge.Unreached(status); text != "" {
		c.warn(subject + ": " + text)
	}
}
