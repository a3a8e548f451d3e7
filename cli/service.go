package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/data/claims"
)

func newServiceCommand(a *app) *cobra.Command {
	c := commandGroup("service", "Manage services",
		newServiceCreateCommand(a), newServiceListCommand(a), newServicePsCommand(a), newServiceInspectCommand(a),
		newServiceExplainCommand(a), newServiceLogsCommand(a), newServiceUpdateCommand(a),
		newServiceRollbackCommand(a), newServicePauseCommand(a), newServiceResumeCommand(a),
		newServiceRestartCommand(a), newServiceScaleCommand(a), newServiceWaitCommand(a),
		newServiceExecCommand(a), newServiceRunCommand(a), newServiceForwardCommand(a),
		newServiceRemoveCommand(a))
	c.Aliases = []string{"svc"}
	return c
}

func serviceFinder(control api.ControlClient) finder[*api.Service] {
	return finder[*api.Service]{
		kind: "service", stacked: true,
		name: serviceName,
		get: func(ctx context.Context, id string) (*api.Service, error) {
			r, err := control.GetService(ctx, &api.GetServiceRequest{ServiceId: id})
			return r.GetService(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Service, error) {
			r, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetServices(), err
		},
	}
}

func serviceName(s *api.Service) string { return s.GetSpec().GetAnnotations().GetName() }

func newServiceScaleCommand(a *app) *cobra.Command {
	var waiting waitFlags
	c := &cobra.Command{
		Use: "scale SERVICE=N…", Short: "Scale one or more replicated services", Args: arguments(1, -1),
		Example: "  swarmctl service scale web=5 worker=0",
	}
	waiting.register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		goals, err := parseAll(args, parseScale)
		if err != nil {
			return err
		}
		// Scale all services before waiting, so that a stalled one does not block the others.
		var ids []string
		for _, g := range goals {
			s, err := a.scaleService(c.Context(), control, g)
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out, s.Id)
			ids = append(ids, s.Id)
		}
		if waiting.detach {
			return nil
		}
		return each(c.Context(), a, serviceFinder(control), ids, func(s *api.Service) error {
			return a.wait(c.Context(), s, waiting)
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
func (a *app) scaleService(ctx context.Context, control api.ControlClient, g scaleGoal) (*api.Service, error) {
	s, err := serviceFinder(control).find(ctx, g.service)
	if err != nil {
		return nil, err
	}
	if s.GetSpec().GetReplicated() == nil {
		return nil, fmt.Errorf("cannot scale service %s: it is not in replicated mode", serviceName(s))
	}
	spec := proto.CloneOf(s.Spec)
	spec.GetReplicated().Replicas = g.replicas
	if g.replicas > s.Spec.GetReplicated().GetReplicas() && claims.HasLocalData(s) {
		return a.replaceSpec(ctx, control, s, spec, api.UpdateServiceRequest_NONE)
	}
	return updateService(ctx, control, s, spec, api.UpdateServiceRequest_NONE)
}

func newServiceRemoveCommand(a *app) *cobra.Command {
	return newRemoveServicesCommand(a, serviceFinder)
}

// newRemoveServicesCommand builds the rm command for services or jobs.
func newRemoveServicesCommand(a *app, find func(api.ControlClient) finder[*api.Service]) *cobra.Command {
	return &cobra.Command{
		Use: "rm SERVICE…", Aliases: []string{"remove"}, Short: "Remove one or more services", Args: arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, find(control), args, func(s *api.Service) error {
				_, err := control.RemoveService(c.Context(), &api.RemoveServiceRequest{ServiceId: s.Id})
				if err == nil {
					fmt.Fprintln(a.Out, s.Id)
				}
				return err
			})
		},
	}
}
