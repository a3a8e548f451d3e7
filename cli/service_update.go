package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/model"
)

func newServiceUpdateCommand(a *app) *cobra.Command {
	var force, rollback bool
	var waiting waitFlags
	c := &cobra.Command{
		Use:   "update SERVICE [flags] [-- ARGS…]",
		Short: "Update a service",
		Long: `Update a service and wait for the rollout.

A list flag such as --env replaces the whole list and warns about what it drops.
Use its -add and -rm forms, such as --env-add, to change single entries.

` + specSyntaxHelp,
		Example: `  swarmctl service update web --image nginx:1.28
  swarmctl service update hello --env-add GREETING=hi --replicas 5
  swarmctl service update hello --force`,
	}
	flags := newSpecFlags(c.Flags())
	flags.registerUpdateOnly()
	c.Flags().BoolVar(&rollback, "rollback", false, "Revert to the previous spec; same as 'swarmctl service rollback'")
	c.Flags().BoolVar(&force, "force", false, "Replace the tasks even if nothing changed")
	waiting.register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		before, after := splitAtDash(c, args)
		if len(before) != 1 {
			return usageError(c, fmt.Errorf("expected one service, got %d arguments", len(before)))
		}
		control, err := a.conn.control()
		if err != nil {
			return err
		}
		s, err := serviceFinder(control).find(c.Context(), before[0])
		if err != nil {
			return err
		}
		direction := api.UpdateServiceRequest_NONE
		if rollback {
			direction = api.UpdateServiceRequest_PREVIOUS
			if other := changedExcept(c, "rollback", "detach", "timeout", "stable", "quiet"); other != "" || len(after) > 0 {
				return fmt.Errorf("--rollback cannot be combined with %s", cmp.Or(other, "arguments"))
			}
		}
		d := newDraft(proto.CloneOf(s.GetSpec()), a.console, control)
		d.registries = skep.NewRegistriesClient(a.conn.grpc)
		if err := flags.apply(c.Context(), d, after); err != nil {
			return err
		}
		if force {
			d.spec.Task.ForceUpdate++
		}
		if !rollback && proto.Equal(d.spec, s.Spec) {
			d.printWarnings(c.Context())
			if model.UpdatePaused(s) {
				return fmt.Errorf("no changes detected, and the last update is paused; "+
					"run 'swarmctl service resume %s' to try again, or 'swarmctl service rollback %[1]s'", serviceName(s))
			}
			return errors.New("no changes detected")
		}
		updated, err := a.replaceSpec(c.Context(), control, s, d.spec, direction)
		if err != nil {
			return err
		}
		d.printWarnings(c.Context())
		fmt.Fprintln(a.Out, updated.Id)
		return a.wait(c.Context(), updated, waiting)
	}
	return c
}

// updateService replaces or rolls back a service's spec. It retries after a concurrent status
// change, but fails if the spec has changed since it was read.
func updateService(ctx context.Context, control api.ControlClient, read *api.Service, spec *api.ServiceSpec, rollback api.UpdateServiceRequest_Rollback) (*api.Service, error) {
	var updated *api.Service
	err := retryOnConflict(read, func(s *api.Service) error {
		r, err := control.UpdateService(ctx, &api.UpdateServiceRequest{ServiceId: s.Id, ServiceVersion: s.GetMeta().GetVersion(), Spec: spec, Rollback: rollback})
		updated = r.GetService()
		return err
	}, func() (*api.Service, error) {
		now, err := control.GetService(ctx, &api.GetServiceRequest{ServiceId: read.Id})
		if err == nil && !proto.Equal(now.Service.Spec, read.Spec) {
			err = errors.New("the spec was modified concurrently")
		}
		return now.GetService(), err
	})
	return updated, err
}
