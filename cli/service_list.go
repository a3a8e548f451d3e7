package cli

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/describe"
	"skep/internal/sys/escape"
)

func newServiceListCommand(a *app) *cobra.Command {
	var options listOptions
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List services", Args: arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.ListServices(c.Context(), &api.ListServicesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Services, func(x, y *api.Service) int { return strings.Compare(serviceName(x), serviceName(y)) })
			return a.printServices(c.Context(), r.Services, options)
		},
	}
	addListFlags(c, &options, serviceFilters())
	return c
}

func (a *app) printServices(ctx context.Context, services []*api.Service, options listOptions) error {
	var statuses map[string]*skep.ServiceConvergence
	if !options.quiet && a.format == "table" {
		var err error
		if statuses, err = a.conn.listedStatuses(ctx, services...); err != nil {
			return err
		}
	}
	return list(a.console, options, services, listing[*api.Service]{filters: serviceFilters(), labels: specLabels[*api.Service], columns: []column[*api.Service]{
		{"ID", (*api.Service).GetId},
		{"NAME", serviceName},
		{"MODE", serviceMode},
		{"REPLICAS", func(s *api.Service) string { return describe.Replicas(statuses[s.Id]) }},
		{"RUNS", func(s *api.Service) string { return options.truncate(workload(s.GetSpec().GetTask())) }},
		{"ERROR", func(s *api.Service) string { return statuses[s.Id].GetReason() }},
	}, extra: []column[*api.Service]{
		{"STATE", func(s *api.Service) string { return title(statuses[s.Id].GetState()) }},
		{"RESTARTS", func(s *api.Service) string { return strconv.FormatUint(statuses[s.Id].GetRestarts(), 10) }},
		{"IMAGE", func(s *api.Service) string { return workload(s.GetSpec().GetTask()) }},
		{"PORTS", func(s *api.Service) string { return strings.Join(servicePortTexts(s), ",") }},
	}})
}

func serviceMode(s *api.Service) string {
	switch s.GetSpec().GetMode().(type) {
	case *api.ServiceSpec_Replicated:
		return "replicated"
	case *api.ServiceSpec_Global:
		return "global"
	case *api.ServiceSpec_ReplicatedJob:
		return "replicated job"
	case *api.ServiceSpec_GlobalJob:
		return "global job"
	}
	return ""
}

// workload returns a task's image, or its command line if it is a process.
func workload(spec *api.TaskSpec) string {
	if c := spec.GetContainer(); c != nil {
		return c.Image
	}
	if g := spec.GetGeneric(); g != nil {
		var p skep.ProcessSpec
		if g.GetPayload().UnmarshalTo(&p) == nil {
			return strings.Join(append([]string{p.Command}, p.Args...), " ")
		}
		return g.Kind
	}
	return ""
}

// truncate shortens text to fit a table column, unless --no-trunc is set.
func (o listOptions) truncate(text string) string {
	const maximum = 40
	if r := []rune(escape.Line(text)); len(r) > maximum && !o.noTrunc {
		return string(r[:maximum-1]) + "…"
	}
	return text
}

func newServicePsCommand(a *app) *cobra.Command { return newPsCommand(a, serviceFinder, activeTasks) }

// newPsCommand builds the ps command for services or jobs. which selects the tasks to show.
func newPsCommand(a *app, find func(api.ControlClient) finder[*api.Service], which func(tasks []*api.Task, all bool) []*api.Task) *cobra.Command {
	var all bool
	var options listOptions
	c := &cobra.Command{
		Use: "ps SERVICE…", Short: "List the tasks of one or more services", Args: arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			var ids []string
			if err := each(c.Context(), a, find(control), args, func(s *api.Service) error {
				ids = append(ids, s.Id)
				return nil
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: ids}})
			if err != nil {
				return err
			}
			return a.printTasks(c.Context(), control, which(r.Tasks, all || filtersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	addListFlags(c, &options, taskFilters(nil))
	return c
}

func serviceFilters() filters[*api.Service] {
	mode := func(s *api.Service) string { return strings.ReplaceAll(serviceMode(s), " ", "-") }
	return commonFilters(serviceName, specLabels, filters[*api.Service]{
		"mode": byValue(mode, "replicated", "global", "replicated-job", "global-job"),
	})
}
