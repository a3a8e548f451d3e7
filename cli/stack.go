package cli

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/status"
	"skep/model"
)

func newStackCommand(a *app) *cobra.Command {
	return commandGroup("stack", "Deploy Compose files as stacks, and manage them",
		newStackConfigCommand(a),
		newStackPlanCommand(a), newStackDeployCommand(a), newStackListCommand(a),
		withProjectName(newStackServiceListCommand(a)), withProjectName(newStackPsCommand(a)),
		withProjectName(newStackLogsCommand(a)), withProjectName(newStackHistoryCommand(a)),
		withProjectName(newStackRollbackCommand(a)), withProjectName(newStackWaitCommand(a)),
		newStackStopCommand(a), newStackStartCommand(a), newStackRestartCommand(a),
		withProjectName(newStackMoveCommand(a)), withProjectName(newStackCancelCommand(a)), newStackRemoveCommand(a))
}

// stackFilter selects the objects of a stack, or of all stacks if name is empty.
func stackFilter(name string) map[string]string { return map[string]string{model.StackLabel: name} }

func stackServices(ctx context.Context, control api.ControlClient, name string) ([]*api.Service, error) {
	r, err := control.ListServices(ctx, &api.ListServicesRequest{Filters: &api.ListServicesRequest_Filters{Labels: stackFilter(name)}})
	slices.SortFunc(r.GetServices(), func(x, y *api.Service) int { return cmp.Compare(serviceName(x), serviceName(y)) })
	return r.GetServices(), err
}

// stackArguments requires one to maximum names. It rejects an empty name, which would select every stack.
func stackArguments(maximum int) cobra.PositionalArgs {
	return cobra.MatchAll(arguments(1, maximum), func(_ *cobra.Command, args []string) error {
		if slices.Contains(args, "") {
			return exitf(ExitError, "the name of the stack is empty")
		}
		return nil
	})
}

func errNoStack(name string) error {
	return exitf(ExitNotFound, "stack %q not found; 'swarmctl stack ls' lists them", name)
}

// stackRow lets a summary be listed like an object.
type stackRow struct{ *skep.StackSummary }

func (r stackRow) GetId() string { return r.Name }

func (r stackRow) stateText() string {
	if r.Stopped {
		return "Stopped"
	}
	return title(skep.ServiceConvergence_State(skep.ServiceConvergence_State_value[r.State]))
}

func newStackListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := filters[stackRow]{"name": commonFilters(stackRow.GetId, nil, nil)["name"]}
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List stacks", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			services, err := stackServices(c.Context(), control, "")
			if err != nil {
				return err
			}
			statuses, err := a.conn.listedStatuses(c.Context(), services...)
			if err != nil {
				return err
			}
			return list(a.console, options, summarizeStacks(services, statuses), listing[stackRow]{
				filters: supported, labels: func(stackRow) map[string]string { return nil },
				columns: []column[stackRow]{
					{"NAME", stackRow.GetName},
					{"SERVICES", func(s stackRow) string { return strconv.Itoa(int(s.Services)) }},
					{"CONVERGED", func(s stackRow) string { return strconv.Itoa(int(s.Converged)) }},
					{"STATE", stackRow.stateText},
					{"ERROR", stackRow.GetReason},
				},
			})
		},
	}
	addListFlags(c, &options, supported)
	return c
}

func summarizeStacks(services []*api.Service, statuses map[string]*skep.ServiceConvergence) []stackRow {
	stacks := status.Stacks(services, statuses)
	var rows []stackRow
	for _, name := range sortedKeys(stacks) {
		s := stacks[name]
		rows = append(rows, stackRow{&skep.StackSummary{
			Name: name, Services: uint32(s.Services), Converged: uint32(s.Converged),
			State: s.Worst.State.String(), Reason: s.Worst.Reason, Stopped: s.Worst.Stopped,
		}})
	}
	return rows
}

func newStackServiceListCommand(a *app) *cobra.Command {
	var options listOptions
	c := &cobra.Command{
		Use: "services STACK", Short: "List the services of a stack", Args: stackArguments(1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			services, err := existingStack(c.Context(), control, args[0])
			if err != nil {
				return err
			}
			return a.printServices(c.Context(), services, options)
		},
	}
	addListFlags(c, &options, serviceFilters())
	return c
}

// existingStack returns the services of a stack, which must have some.
func existingStack(ctx context.Context, control api.ControlClient, name string) ([]*api.Service, error) {
	services, err := stackServices(ctx, control, name)
	if err == nil && len(services) == 0 {
		return nil, errNoStack(name)
	}
	return services, err
}

func newStackPsCommand(a *app) *cobra.Command {
	var all bool
	var options listOptions
	c := &cobra.Command{
		Use: "ps STACK", Short: "List the tasks of a stack", Args: stackArguments(1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			services, err := existingStack(c.Context(), control, args[0])
			if err != nil {
				return err
			}
			tasks, err := tasksOfServices(c.Context(), control, services...)
			if err != nil {
				return err
			}
			return a.printTasks(c.Context(), control, activeTasks(tasks, all || filtersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	addListFlags(c, &options, taskFilters(nil))
	return c
}

func newStackLogsCommand(a *app) *cobra.Command {
	c := newLogsCommand(a, &cobra.Command{
		Use: "logs STACK…", Short: "Fetch the logs of all services of one or more stacks",
		Example: "  swarmctl stack logs --follow --tail 10 app",
	}, func(ctx context.Context, control api.ControlClient, name string, selector *api.LogSelector) error {
		services, err := existingStack(ctx, control, name)
		selector.ServiceIds = append(selector.ServiceIds, a.servicesWithLogs(services)...)
		return err
	})
	c.Args = stackArguments(-1)
	return c
}

// tasksOfServices lists the tasks of at least one service.
func tasksOfServices(ctx context.Context, control api.ControlClient, services ...*api.Service) ([]*api.Task, error) {
	filters := &api.ListTasksRequest_Filters{}
	for _, s := range services {
		filters.ServiceIds = append(filters.ServiceIds, s.Id)
	}
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: filters})
	return r.GetTasks(), err
}
