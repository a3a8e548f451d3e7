package servicecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/state"
	"skep/model"
)

func newServiceRollbackCommand(a *command.App) *cobra.Command {
	return newRolloutCommand(a, "rollback", "Revert one or more services to their previous spec", "  swarmctl service rollback web",
		func(ctx context.Context, control api.ControlClient, s *api.Service) (*api.Service, error) {
			return replaceSpec(ctx, a, control, s, s.Spec, api.UpdateServiceRequest_PREVIOUS)
		})
}

func newServiceRestartCommand(a *command.App) *cobra.Command {
	return newRolloutCommand(a, "restart", "Restart one or more services with a rolling update", "  swarmctl service restart web worker",
		func(ctx context.Context, control api.ControlClient, s *api.Service) (*api.Service, error) {
			if state.Scheduled(s.Spec) {
				return nil, fmt.Errorf("%s is a scheduled job, which a restart would neither stop nor run: "+
					"start a run with 'swarmctl job run %[1]s'", command.ServiceName(s))
			}
			WarnOfStaleCopies(ctx, a, control, s)
			spec := proto.CloneOf(s.Spec)
			if spec.Task == nil {
				spec.Task = &api.TaskSpec{}
			}
			model.Restart(spec)
			return replaceSpec(ctx, a, control, s, spec, api.UpdateServiceRequest_NONE)
		})
}

func newServiceResumeCommand(a *command.App) *cobra.Command {
	return newRolloutCommand(a, "resume", "Resume the paused update of one or more services", "  swarmctl service resume web",
		func(ctx context.Context, _ api.ControlClient, s *api.Service) (*api.Service, error) {
			rollout, err := a.Conn.Rollout()
			if err != nil {
				return nil, err
			}
			r, err := rollout.Resume(ctx, &skep.ResumeRolloutRequest{ServiceId: s.Id})
			return r.GetService(), err
		})
}

// newRolloutCommand builds a command that calls change for each named service and then waits for all
// of them.
func newRolloutCommand(a *command.App, verb, short, example string,
	change func(context.Context, api.ControlClient, *api.Service) (*api.Service, error)) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{Use: verb + " SERVICE…", Short: short, Args: command.Arguments(1, -1), Example: example}
	waiting.Register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		var changed []*api.Service
		err = command.ForEach(c.Context(), a, projectServiceFinder(a.Conn, control), args, func(s *api.Service) error {
			s, err := change(c.Context(), control, s)
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, s.Id)
			changed = append(changed, s)
			return nil
		})
		for _, s := range changed {
			if err == nil {
				err = waitForService(c.Context(), a, s, waiting)
			}
		}
		return err
	}
	return c
}

func newServicePauseCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "pause SERVICE…", Short: "Pause the update of one or more services", Args: command.Arguments(1, -1),
		Long: "Pause the update of one or more services. Each task keeps its current version.\nContinue with 'swarmctl service resume', or revert with 'swarmctl service rollback'.",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			rollout, err := a.Conn.Rollout()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, command.ServiceFinder(control), args, func(s *api.Service) error {
				if _, err := rollout.Pause(c.Context(), &skep.PauseRolloutRequest{ServiceId: s.Id}); err != nil {
					return err
				}
				fmt.Fprintln(a.Out, s.Id)
				return nil
			})
		},
	}
}
