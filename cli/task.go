package cli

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
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
)

func newTaskCommand(a *app) *cobra.Command {
	return commandGroup("task", "Manage tasks",
		newTaskListCommand(a), newTaskInspectCommand(a), newTaskExplainCommand(a), newTaskRemoveCommand(a),
		newTaskLogsCommand(a))
}

func taskFinder(control api.ControlClient) finder[*api.Task] {
	f := finder[*api.Task]{
		kind: "task",
		name: taskName,
		get: func(ctx context.Context, id string) (*api.Task, error) {
			r, err := control.GetTask(ctx, &api.GetTaskRequest{TaskId: id})
			return r.GetTask(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Task, error) {
			r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetTasks(), err
		},
	}
	f.short = func(ctx context.Context, name string) (*api.Task, bool, error) {
		tasks, err := f.list(ctx, query{namePrefixes: []string{name + "."}})
		t, ok := inSlot(name, tasks)
		return t, ok, err
	}
	return f
}

// inSlot resolves a slot name such as "web.3" to its newest active task, or to its newest task if
// none is active.
func inSlot(name string, tasks []*api.Task) (*api.Task, bool) {
	tasks = slices.DeleteFunc(tasks, func(t *api.Task) bool { return describe.TaskName(t) != name })
	if live := activeTasks(slices.Clone(tasks), false); len(live) > 0 {
		tasks = live
	}
	if len(tasks) == 0 {
		return nil, false
	}
	return slices.MaxFunc(tasks, func(x, y *api.Task) int {
		return x.GetMeta().GetCreatedAt().AsTime().Compare(y.GetMeta().GetCreatedAt().AsTime())
	}), true
}

func newTaskListCommand(a *app) *cobra.Command {
	var all bool
	var options listOptions
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List tasks", Args: arguments(0, 0),
		Example: "  swarmctl task ls\n  swarmctl task ls --all -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{})
			if err != nil {
				return err
			}
			return a.printTasks(c.Context(), control, activeTasks(r.Tasks, all || filtersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	addListFlags(c, &options, taskFilters(nil))
	return c
}

// activeTasks drops tasks that were shut down, unless all is set.
func activeTasks(tasks []*api.Task, all bool) []*api.Task {
	if all {
		return tasks
	}
	return slices.DeleteFunc(tasks, func(t *api.Task) bool { return t.DesiredState > api.TaskState_COMPLETE })
}

// printTasks lists tasks by service and slot, the newest of a slot first.
func (a *app) printTasks(ctx context.Context, control api.ControlClient, tasks []*api.Task, options listOptions) error {
	var failures map[string]string
	if !options.quiet && a.format == "table" {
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
	names, err := nodeNames(ctx, control)
	if err != nil {
		return err
	}
	node := func(t *api.Task) string {
		if a.noResolve {
			return t.NodeId
		}
		return cmp.Or(names[t.NodeId], t.NodeId)
	}
	now := time.Now()
	desired := func(t *api.Task) string { return title(t.DesiredState) }
	state := func(t *api.Task) string {
		return strings.TrimSpace(title(t.GetStatus().GetState()) + " " + age(now, t.GetStatus().GetTimestamp()))
	}
	return list(a.console, options, tasks, listing[*api.Task]{filters: taskFilters(names), labels: taskLabels, columns: []column[*api.Task]{
		{"ID", func(t *api.Task) string { return t.Id }},
		{"NAME", describe.TaskName},
		{"NODE", node},
		{"DESIRED", desired},
		{"STATE", state},
		{"PORTS", func(t *api.Task) string {
			return strings.Join(portTexts(t.GetStatus().GetPortStatus().GetPorts()), ",")
		}},
		{"ERROR", func(t *api.Task) string { return cmp.Or(model.TaskCause(t), failures[t.Id]) }},
	}, extra: []column[*api.Task]{
		{"IMAGE", func(t *api.Task) string { return workload(t.GetSpec()) }},
		{"DESIRED STATE", desired},
		{"CURRENT STATE", state},
	}})
}

// taskLabels returns the labels of a task's service.
func taskLabels(t *api.Task) map[string]string { return t.GetServiceAnnotations().GetLabels() }

func taskFilters(nodeNames map[string]string) filters[*api.Task] {
	return commonFilters(taskName, taskLabels, filters[*api.Task]{
		"desired-state": byValue(func(t *api.Task) string { return t.DesiredState.String() }, "accepted", "ready", "running", "complete", "shutdown", "remove"),
		"node":          {match: func(t *api.Task, v string) bool { return t.NodeId == v || strings.EqualFold(nodeNames[t.NodeId], v) }},
		"service": {match: func(t *api.Task, v string) bool {
			return t.ServiceId == v || strings.EqualFold(t.GetServiceAnnotations().GetName(), v)
		}},
	})
}

// filtersByState reports whether a desired-state filter is set, which implies --all.
func filtersByState(o listOptions) bool {
	return slices.ContainsFunc(o.filters, func(f string) bool { return strings.EqualFold(strings.TrimSpace(keyOf(f)), "desired-state") })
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

// servicePortTexts also lists the ports on one address of the host, which are not in the endpoint.
func servicePortTexts(s *api.Service) []string {
	out := portTexts(s.GetEndpoint().GetPorts())
	for _, p := range state.HostSettingsOf(s.GetSpec().GetTask()).Ports {
		if p.Published != "" {
			out = append(out, net.JoinHostPort(p.Address, p.Published)+"/"+p.Protocol)
		}
	}
	return out
}

func newTaskInspectCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "inspect TASK", Short: "Display details of a task", Args: arguments(1, 1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			t, err := taskFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			return inspect(a.console, t, func(s *summary) { summarizeTask(s, t, time.Now()) })
		},
	}
}

func summarizeTask(s *summary, t *api.Task, now time.Time) {
	observed := t.GetStatus()
	s.line("ID", t.Id)
	s.line("Name", taskName(t))
	s.line("Service", cmp.Or(t.GetServiceAnnotations().GetName(), t.ServiceId))
	s.linef("Slot", "%d", t.Slot)
	s.line("Node", t.NodeId)
	s.line("Desired state", title(t.DesiredState))
	s.line("State", title(observed.GetState()))
	s.line("Since", age(now, observed.GetTimestamp()))
	s.line("Message", observed.GetMessage())
	s.line("Error", state.ErrorOf(t))
	s.line("Stopped", state.StopText(t))
	if c := observed.GetContainer(); c != nil {
		s.line("Container", c.ContainerId)
		if c.Pid != 0 {
			s.linef("PID", "%d", c.Pid)
		}
		if observed.State > api.TaskState_RUNNING {
			s.linef("Exit code", "%d", c.ExitCode)
		}
	}
	s.line("Ports", strings.Join(portTexts(observed.GetPortStatus().GetPorts()), ", "))
	s.line("Runs", workload(t.GetSpec()))
}

func newTaskRemoveCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "rm TASK…", Aliases: []string{"remove"}, Short: "Remove one or more tasks; their service replaces them",
		Args: arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, taskFinder(control), args, func(t *api.Task) error {
				_, err := control.RemoveTask(c.Context(), &api.RemoveTaskRequest{TaskId: t.Id})
				if err == nil {
					fmt.Fprintln(a.Out, t.Id)
				}
				return err
			})
		},
	}
}
