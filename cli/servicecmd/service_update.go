package servicecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/specflags"
	"skep/model"
)

func newServiceUpdateCommand(a *command.App) *cobra.Command {
	var force, rollback bool
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use:   "update SERVICE [flags] [-- ARGS…]",
		Short: "Update a service",
		Long: `Update a service and wait for the rollout.

A list flag such as --env replaces the whole list and warns about what it drops.
Use its -add and -rm forms, such as --env-add, to change single entries.

` + specflags.SyntaxHelp,
		Example: `  swarmctl service update web --image nginx:1.28
  swarmctl service update hello --env-add GREETING=hi --replicas 5
  swarmctl service update hello --force`,
	}
	flags := specflags.New(c.Flags())
	flags.RegisterUpdateOnly()
	c.Flags().BoolVar(&rollback, "rollback", false, "Revert to the previous spec; same as 'swarmctl service rollback'")
	c.Flags().BoolVar(&force, "force", false, "Replace the tasks even if nothing changed")
	waiting.Register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		before, after := splitAtDash(c, args)
		if len(before) != 1 {
			return command.UsageError(c, fmt.Errorf("expected one service, got %d arguments", len(before)))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		s, err := command.ServiceFinder(control).Find(c.Context(), before[0])
		if err != nil {
			return err
		}
		direction := api.UpdateServiceRequest_NONE
		if rollback {
			direction = api.UpdateServiceRequest_PREVIOUS
			if other := command.ChangedExcept(c, "rollback", "detach", "timeout", "stable", "quiet"); other != "" || len(after) > 0 {
				return fmt.Errorf("--rollback cannot be combined with %s", cmp.Or(other, "arguments"))
			}
		}
		d := specflags.NewDraft(proto.CloneOf(s.GetSpec()), a.Console, control)
		d.Registries = skep.NewRegistriesClient(a.Conn.GRPC)
		if err := flags.Apply(c.Context(), d, after); err != nil {
			return err
		}
		if force {
			d.Spec.Task.ForceUpdate++
		}
		if !rollback && proto.Equal(d.Spec, s.Spec) {
			d.PrintWarnings(c.Context())
			if model.UpdatePaused(s) {
				return fmt.Errorf("no changes detected, and the last update is paused; "+
					"run 'swarmctl service resume %s' to try again, or 'swarmctl service rollback %[1]s'", command.ServiceName(s))
			}
			return errors.New("no changes detected")
		}
		updated, err := replaceSpec(c.Context(), a, control, s, d.Spec, direction)
		if err != nil {
			return err
		}
		d.PrintWarnings(c.Context())
		fmt.Fprintln(a.Out, updated.Id)
		return waitForService(c.Context(), a, updated, waiting)
	}
	return c
}

// updateService replaces or rolls back a service's spec. It retries after a concurrent status
// change, but fails if the spec has changed since it was read.
func updateService(ctx context.Context, control api.ControlClient, read *api.Service, spec *api.ServiceSpec, rollback api.UpdateServiceRequest_Rollback) (*api.Service, error) {
	var updated *api.Service
	err := command.RetryOnConflict(read, func(s *api.Service) error {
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
