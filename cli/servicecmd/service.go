package servicecmd

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/cli/command"
	"skep/internal/data/claims"
)

// NewServiceCommand returns "swarmctl service" and its subcommands.
func NewServiceCommand(a *command.App) *cobra.Command {
	c := command.NewGroup("service", "Manage services",
		newServiceCreateCommand(a), newServiceListCommand(a), newServicePsCommand(a), newServiceInspectCommand(a),
		newServiceExplainCommand(a), newServiceLogsCommand(a), newServiceUpdateCommand(a),
		newServiceRollbackCommand(a), newServicePauseCommand(a), newServiceResumeCommand(a),
		newServiceRestartCommand(a), newServiceScaleCommand(a), newServiceWaitCommand(a),
		newServiceExecCommand(a), newServiceRunCommand(a), newServiceForwardCommand(a),
		newServiceRemoveCommand(a))
	c.Aliases = []string{"svc"}
	return c
}

func newServiceScaleCommand(a *command.App) *cobra.Command {
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use: "scale SERVICE=N…", Short: "Scale one or more replicated services", Args: command.Arguments(1, -1),
		Example: "  swarmctl service scale web=5 worker=0",
	}
	waiting.Register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		goals, err := command.ParseAll(args, parseScale)
		if err != nil {
			return err
		}
		// Scale all services before waiting, so that a stalled one does not block the others.
		var ids []string
		for _, g := range goals {
			s, err := scaleService(c.Context(), a, control, g)
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, s.Id)
			ids = append(ids, s.Id)
		}
		if waiting.Detach {
			return nil
		}
		return command.ForEach(c.Context(), a, command.ServiceFinder(control), ids, func(s *api.Service) error {
			return waitForService(c.Context(), a, s, waiting)
		})
	}
	return c
}

// scaleGoal is a parsed SERVICE=N argument.
type scaleGoal struct {
	service  string
	replicas uint64
}

// parseScale parses SERVICE=N.
func parseScale(v string) (scaleGoal, error) {
	name, number, ok := strings.Cut(v, "=")
	replicas, err := strconv.ParseUint(number, 10, 63)
	if !ok || err != nil {
		return scaleGoal{}, fmt.Errorf("%q is not SERVICE=N, such as web=5", v)
	}
	return scaleGoal{name, replicas}, nil
}

// scaleService sets a service's replica count and returns the updated service.
func scaleService(ctx context.Context, a *command.App, control api.ControlClient, g scaleGoal) (*api.Service, error) {
	s, err := command.ServiceFinder(control).Find(ctx, g.service)
	if err != nil {
		return nil, err
	}
	if s.GetSpec().GetReplicated() == nil {
		return nil, fmt.Errorf("cannot scale service %s: it is not in replicated mode", command.ServiceName(s))
	}
	spec := proto.CloneOf(s.Spec)
	spec.GetReplicated().Replicas = g.replicas
	if g.replicas > s.Spec.GetReplicated().GetReplicas() && claims.HasLocalData(s) {
		return replaceSpec(ctx, a, control, s, spec, api.UpdateServiceRequest_NONE)
	}
	return updateService(ctx, control, s, spec, api.UpdateServiceRequest_NONE)
}

func newServiceRemoveCommand(a *command.App) *cobra.Command {
	return newRemoveServicesCommand(a, command.ServiceFinder)
}

// newRemoveServicesCommand builds the rm command for services or jobs.
func newRemoveServicesCommand(a *command.App, find func(api.ControlClient) command.Finder[*api.Service]) *cobra.Command {
	return &cobra.Command{
		Use: "rm SERVICE…", Aliases: []string{"remove"}, Short: "Remove one or more services", Args: command.Arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, find(control), args, func(s *api.Service) error {
				_, err := control.RemoveService(c.Context(), &api.RemoveServiceRequest{ServiceId: s.Id})
				if err == nil {
					fmt.Fprintln(a.Out, s.Id)
				}
				return err
			})
		},
	}
}
