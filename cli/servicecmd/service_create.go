package servicecmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/specflags"
	"skep/internal/state"
)

func newServiceCreateCommand(a *command.App) *cobra.Command {
	var name string
	var waiting command.WaitFlags
	c := &cobra.Command{
		Use:   "create [NAME] (--image IMAGE | --process CMD) [flags] [-- ARGS…]",
		Short: "Create a new service",
		Long: `Create a new service and wait until it is running.

These service labels change how it runs:

  ` + state.BackoffLabel + `=5m   Double the restart delay after each failure, up to this limit
  ` + state.UpdateDeadlineLabel + `=2m   Count an updated task as failed if it is not running by then
  ` + state.DisconnectGraceLabel + `=5m  Wait this long for a node that is down before replacing its tasks
  ` + state.StopDelayLabel + `=30s       Keep a task serving this long after proxies are told to drop it
  ` + state.StrategyLabel + `=binpack     Fill one node before using the next

` + specflags.SyntaxHelp,
		Example: `  swarmctl service create web --image nginx:1.27 --replicas 3
  swarmctl service create hello --process ./hello -p 0:8080 --replicas 3 -- --greeting hi
  swarmctl service create worker --process ./worker --secret db-password --restart-condition on-failure --detach`,
	}
	c.Flags().StringVar(&name, "name", "", "`NAME`, if not given as an argument")
	flags := specflags.New(c.Flags())
	waiting.Register(c.Flags())
	c.RunE = func(c *cobra.Command, args []string) error {
		before, after := splitAtDash(c, args)
		name, rest, err := NameArg(name, before)
		if err != nil {
			return err
		}
		if len(rest) > 0 {
			return command.UsageError(c, fmt.Errorf("unexpected argument %q: use --image for the image, and put the task's arguments after --", rest[0]))
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		d := specflags.NewDraft(&api.ServiceSpec{
			Annotations: &api.Annotations{Name: name},
			Task:        &api.TaskSpec{},
			Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
		}, a.Console, control)
		d.Registries = skep.NewRegistriesClient(a.Conn.GRPC)
		if err := flags.Apply(c.Context(), d, after); err != nil {
			return err
		}
		if d.Spec.Task.Runtime == nil {
			return fmt.Errorf("nothing to run: specify --image IMAGE for a container or --process CMD for a native process")
		}
		r, err := control.CreateService(c.Context(), &api.CreateServiceRequest{Spec: d.Spec})
		if err != nil {
			return err
		}
		d.PrintWarnings(c.Context())
		fmt.Fprintln(a.Out, r.Service.Id)
		return waitForService(c.Context(), a, r.Service, waiting)
	}
	return c
}

// splitAtDash splits the positional arguments at "--".
func splitAtDash(c *cobra.Command, args []string) (before, after []string) {
	if n := c.ArgsLenAtDash(); n >= 0 {
		return args[:n], args[n:]
	}
	return args, nil
}
