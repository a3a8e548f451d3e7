package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

// NewTaskCommand returns "swarmctl task" and its subcommands.
func NewTaskCommand(a *command.App) *cobra.Command {
	return command.NewGroup("task", "Manage tasks",
		newTaskListCommand(a), newTaskInspectCommand(a), newTaskExplainCommand(a), newTaskRemoveCommand(a),
		newTaskLogsCommand(a))
}

func taskFinder(control api.ControlClient) command.Finder[*api.Task] {
	f := command.Finder[*api.Task]{
		Kind: "task",
		Name: taskName,
		Get: func(ctx context.Context, id string) (*api.Task, error) {
			r, err := control.GetTask(ctx, &api.GetTaskRequest{TaskId: id})
			return r.GetTask(), err
		},
		List: func(ctx context.Context, q command.Query) ([]*api.Task, error) {
			r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{
				Names: q.Names, NamePrefixes: q.NamePrefixes, IdPrefixes: q.IDPrefixes}})
			return r.GetTasks(), err
		},
	}
	f.Short = func(ctx context.Context, name string) (*api.Task, bool, error) {
		tasks, err := f.List(ctx, command.Query{NamePrefixes: []string{name + "."}})
		t, ok := inSlot(name, tasks)
		return t, ok, err
	}
	return f
}

// inSlot resolves a slot name such as "web.3" to its newest active task, or to its newest task if
// none is active.
func inSlot(name string, tasks []*api.Task) (*api.Task, bool) {
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool { return describe.TaskName(t) != name })
	if live := ActiveTasks(slices.Clone(tasks), false); len(live) > 0 {
		tasks = live
	}
	if len(tasks) == 0 {
		return nil, false
	}
	return slices.MaxFunc(tasks, func(x, y *api.Task) int {
		return x.GetMeta().GetCreatedAt().AsTime().Compare(y.GetMeta().GetCreatedAt().AsTime())
	}), true
}

func newTaskListCommand(a *command.App) *cobra.Command {
	var all bool
	var options output.ListOptions
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List tasks", Args: command.Arguments(0, 0),
		Example: "  swarmctl task ls\n  swarmctl task ls --all -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{})
			if err != nil {
				return err
			}
			return PrintTasks(c.Context(), a, control, ActiveTasks(r.Tasks, all || FiltersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	output.AddListFlags(c, &options, TaskFilters(nil))
	return c
}

// ActiveTasks drops tasks that were shut down, unless all is set.
func ActiveTasks(tasks []*api.Task, all bool) []*api.Task {
	if all {
		return tasks
	}
	return slices.DeleteFunc(tasks, func(t *api.Task) bool { return t.DesiredState > api.TaskState_COMPLETE })
}

// PrintTasks lists tasks by service and slot, the newest of a slot first.
func PrintTasks(ctx context.Context, a *command.App, control api.ControlClient, tasks []*api.Task, options output.ListOptions) error {
	var failures map[string]string
	if !options.Quiet && a.Format == "table" {
		err := nameTasks(ctx, control, tasks)
		if err != nil {
			return err
		}
		if failures, err = earlierFailures(ctx, control, tasks); err != nil {
			return err
		}
	}
	slices.SortStableFunc(tasks, func(x, y *api.Task) int {
		return cmp.Or(
			strings.Compare(x.GetServiceAnnotations().GetName(), y.GetServiceAnnotations().GetName()),
			strings.Compare(x.ServiceId, y.ServiceId),
			cmp.Compare(x.Slot, y.Slot),
			y.GetMeta().GetCreatedAt().AsTime().Compare(x.GetMeta().GetCreatedAt().AsTime()),
		)
	})
	names, err := command.NodeNames(ctx, control)
	if err != nil {
		return err
	}
	node := func(t *api.Task) string {
		if a.NoResolve {
			return t.NodeId
		}
		return cmp.Or(names[t.NodeId], t.NodeId)
	}
	now := time.Now()
	desired := func(t *api.Task) string { return output.EnumTitle(t.DesiredState) }
	state := func(t *api.Task) string {
		return strings.TrimSpace(output.EnumTitle(t.GetStatus().GetState()) + " " + output.Age(now, t.GetStatus().GetTimestamp()))
	}
	return output.List(a.Console, options, tasks, output.Listing[*api.Task]{Filters: TaskFilters(names), Labels: taskLabels, Columns: []output.Column[*api.Task]{
		{Title: "ID", Value: func(t *api.Task) string { return t.Id }},
		{Title: "NAME", Value: describe.TaskName},
		{Title: "NODE", Value: node},
		{Title: "DESIRED", Value: desired},
		{Title: "STATE", Value: state},
		{Title: "PORTS", Value: func(t *api.Task) string {
			return strings.Join(portTexts(t.GetStatus().GetPortStatus().GetPorts()), ",")
		}},
		{Title: "ERROR", Value: func(t *api.Task) string { return cmp.Or(model.TaskCause(t), failures[t.Id]) }},
	}, Extra: []output.Column[*api.Task]{
		{Title: "IMAGE", Value: func(t *api.Task) string { return workload(t.GetSpec()) }},
		{Title: "DESIRED STATE", Value: desired},
		{Title: "CURRENT STATE", Value: state},
	}})
}

// taskLabels returns the labels of a task's service.
func taskLabels(t *api.Task) map[string]string { return t.GetServiceAnnotations().GetLabels() }

// TaskFilters returns the filters of a list of tasks. nodeNames has the names of nodes by ID.
func TaskFilters(nodeNames map[string]string) output.Filters[*api.Task] {
	return output.CommonFilters(taskName, taskLabels, output.Filters[*api.Task]{
		"desired-state": output.ByValue(func(t *api.Task) string { return t.DesiredState.String() },
			"accepted", "ready", "running", "complete", "shutdown", "remove"),
		"node": {Match: func(t *api.Task, v string) bool { return t.NodeId == v || strings.EqualFold(nodeNames[t.NodeId], v) }},
		"service": {Match: func(t *api.Task, v string) bool {
			return t.ServiceId == v || strings.EqualFold(t.GetServiceAnnotations().GetName(), v)
		}},
	})
}

// FiltersByState reports whether a desired-state filter is set, which implies --all.
func FiltersByState(o output.ListOptions) bool {
	return slices.ContainsFunc(o.Filters, func(f string) bool { return strings.EqualFold(strings.TrimSpace(command.KeyOf(f)), "desired-state") })
}

func taskName(t *api.Task) string {
	if name := t.GetAnnotations().GetName(); name != "" {
		return name
	}
	return describe.TaskName(t) + "." + t.Id
}

func portTexts(ports []*api.PortConfig) []string {
	var out []string
	for _, p := range ports {
		out = append(out, fmt.Sprintf("%d/%s", cmp.Or(p.PublishedPort, p.TargetPort), strings.ToLower(p.Protocol.String())))
	}
	return slices.Compact(out) // an engine reports a port for IPv4 and again for IPv6
}

// ServicePortTexts also lists the ports on one address of the host, which are not in the endpoint.
func ServicePortTexts(s *api.Service) []string {
	out := portTexts(s.GetEndpoint().GetPorts())
	for _, p := range state.HostSettingsOf(s.GetSpec().GetTask()).Ports {
		if p.Published != "" {
			out = append(out, net.JoinHostPort(p.Address, p.Published)+"/"+p.Protocol)
		}
	}
	return out
}

func newTaskInspectCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "inspect TASK", Short: "Display details of a task", Args: command.Arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			t, err := taskFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			return output.Inspect(a.Console, t, func(s *output.Summary) { summarizeTask(s, t, time.Now()) })
		},
	}
}

func summarizeTask(s *output.Summary, t *api.Task, now time.Time) {
	observed := t.GetStatus()
	s.Line("ID", t.Id)
	s.Line("Name", taskName(t))
	s.Line("Service", cmp.Or(t.GetServiceAnnotations().GetName(), t.ServiceId))
	s.Linef("Slot", "%d", t.Slot)
	s.Line("Node", t.NodeId)
	s.Line("Desired state", output.EnumTitle(t.DesiredState))
	s.Line("State", output.EnumTitle(observed.GetState()))
	s.Line("Since", output.Age(now, observed.GetTimestamp()))
	s.Line("Message", observed.GetMessage())
	s.Line("Error", state.ErrorOf(t))
	s.Line("Stopped", state.StopText(t))
	if c := observed.GetContainer(); c != nil {
		s.Line("Container", c.ContainerId)
		if c.Pid != 0 {
			s.Linef("PID", "%d", c.Pid)
		}
		if observed.State > api.TaskState_RUNNING {
			s.Linef("Exit code", "%d", c.ExitCode)
		}
	}
	s.Line("Ports", strings.Join(portTexts(observed.GetPortStatus().GetPorts()), ", "))
	s.Line("Runs", workload(t.GetSpec()))
}

func newTaskRemoveCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "rm TASK…", Aliases: []string{"remove"}, Short: "Remove one or more tasks; their service replaces them",
		Args: command.Arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, taskFinder(control), args, func(t *api.Task) error {
				_, err := control.RemoveTask(c.Context(), &api.RemoveTaskRequest{TaskId: t.Id})
				if err == nil {
					fmt.Fprintln(a.Out, t.Id)
				}
				return err
			})
		},
	}
}
