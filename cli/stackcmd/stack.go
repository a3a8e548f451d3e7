package stackcmd

import (
	"context"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/health/status"
)

// NewStackCommand returns "swarmctl stack" and its subcommands.
func NewStackCommand(a *command.App) *cobra.Command {
	return command.NewGroup("stack", "Deploy Compose files as stacks, and manage them",
		newStackConfigCommand(a),
		newStackPlanCommand(a), newStackDeployCommand(a), newStackListCommand(a),
		withProjectName(newStackServiceListCommand(a)), withProjectName(newStackPsCommand(a)),
		withProjectName(newStackLogsCommand(a)), withProjectName(newStackHistoryCommand(a)),
		withProjectName(newStackRollbackCommand(a)), withProjectName(newStackWaitCommand(a)),
		newStackStopCommand(a), newStackStartCommand(a), newStackRestartCommand(a),
		withProjectName(newStackMoveCommand(a)), withProjectName(newStackCancelCommand(a)), newStackRemoveCommand(a))
}

// stackArguments requires one to maximum names. It rejects an empty name, which would select every stack.
func stackArguments(maximum int) cobra.PositionalArgs {
	return cobra.MatchAll(command.Arguments(1, maximum), func(_ *cobra.Command, args []string) error {
		if slices.Contains(args, "") {
			return command.Exitf(command.ExitError, "the name of the stack is empty")
		}
		return nil
	})
}

func errNoStack(name string) error {
	return command.Exitf(command.ExitNotFound, "stack %q not found; 'swarmctl stack ls' lists them", name)
}

// stackRow lets a summary be listed like an object.
type stackRow struct{ *skep.StackSummary }

func (r stackRow) GetId() string { return r.Name }

func (r stackRow) stateText() string {
	if r.Stopped {
		return "Stopped"
	}
	return output.EnumTitle(skep.ServiceConvergence_State(skep.ServiceConvergence_State_value[r.State]))
}

func newStackListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := output.Filters[stackRow]{"name": output.CommonFilters(stackRow.GetId, nil, nil)["name"]}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List stacks", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			services, err := command.StackServices(c.Context(), control, "")
			if err != nil {
				return err
			}
			statuses, err := a.Conn.ListedStatuses(c.Context(), services...)
			if err != nil {
				return err
			}
			return output.List(a.Console, options, summarizeStacks(services, statuses), output.Listing[stackRow]{
				Filters: supported, Labels: func(stackRow) map[string]string { return nil },
				Columns: []output.Column[stackRow]{
					{Title: "NAME", Value: stackRow.GetName},
					{Title: "SERVICES", Value: func(s stackRow) string { return strconv.Itoa(int(s.Services)) }},
					{Title: "CONVERGED", Value: func(s stackRow) string { return strconv.Itoa(int(s.Converged)) }},
					{Title: "STATE", Value: stackRow.stateText},
					{Title: "ERROR", Value: stackRow.GetReason},
				},
			})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

func summarizeStacks(services []*api.Service, statuses map[string]*skep.ServiceConvergence) []stackRow {
	stacks := status.Stacks(services, statuses)
	var rows []stackRow
	for _, name := range output.SortedKeys(stacks) {
		s := stacks[name]
		rows = append(rows, stackRow{&skep.StackSummary{
			Name: name, Services: uint32(s.Services), Converged: uint32(s.Converged),
			State: s.Worst.State.String(), Reason: s.Worst.Reason, Stopped: s.Worst.Stopped,
		}})
	}
	return rows
}

func newStackServiceListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	c := &cobra.Command{
		Use: "services STACK", Short: "List the services of a stack", Args: stackArguments(1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			services, err := existingStack(c.Context(), control, args[0])
			if err != nil {
				return err
			}
			return servicecmd.PrintServices(c.Context(), a, services, options)
		},
	}
	output.AddListFlags(c, &options, servicecmd.ServiceFilters())
	return c
}

// existingStack returns the services of a stack, which must have some.
func existingStack(ctx context.Context, control api.ControlClient, name string) ([]*api.Service, error) {
	services, err := command.StackServices(ctx, control, name)
	if err == nil && len(services) == 0 {
		return nil, errNoStack(name)
	}
	return services, err
}

func newStackPsCommand(a *command.App) *cobra.Command {
	var all bool
	var options output.ListOptions
	c := &cobra.Command{
		Use: "ps STACK", Short: "List the tasks of a stack", Args: stackArguments(1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			services, err := existingStack(c.Context(), control, args[0])
			if err != nil {
				return err
			}
			tasks, err := command.TasksOfServices(c.Context(), control, services...)
			if err != nil {
				return err
			}
			return servicecmd.PrintTasks(c.Context(), a, control, servicecmd.ActiveTasks(tasks, all || servicecmd.FiltersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	output.AddListFlags(c, &options, servicecmd.TaskFilters(nil))
	return c
}

func newStackLogsCommand(a *command.App) *cobra.Command {
	c := servicecmd.NewLogsCommand(a, &cobra.Command{
		Use: "logs STACK…", Short: "Fetch the logs of all services of one or more stacks",
		Example: "  swarmctl stack logs --follow --tail 10 app",
	}, func(ctx context.Context, control api.ControlClient, name string, selector *api.LogSelector) error {
		services, err := existingStack(ctx, control, name)
		selector.ServiceIds = append(selector.ServiceIds, servicecmd.ServicesWithLogs(a.Console, services)...)
		return err
	})
	c.Args = stackArguments(-1)
	return c
}
