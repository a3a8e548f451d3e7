package servicecmd

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/service/describe"
)

func newServiceListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List services", Args: command.Arguments(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListServices(c.Context(), &api.ListServicesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Services, func(x, y *api.Service) int { return strings.Compare(command.ServiceName(x), command.ServiceName(y)) })
			return PrintServices(c.Context(), a, r.Services, options)
		},
	}
	output.AddListFlags(c, &options, ServiceFilters())
	return c
}

// PrintServices lists services. It requests their status only for a table.
func PrintServices(ctx context.Context, a *command.App, services []*api.Service, options output.ListOptions) error {
	var statuses map[string]*skep.ServiceConvergence
	if !options.Quiet && a.Format == "table" {
		var err error
		if statuses, err = a.Conn.ListedStatuses(ctx, services...); err != nil {
			return err
		}
	}
	return output.List(a.Console, options, services, output.Listing[*api.Service]{Filters: ServiceFilters(), Labels: output.SpecLabels[*api.Service], Columns: []output.Column[*api.Service]{
		{Title: "ID", Value: (*api.Service).GetId},
		{Title: "NAME", Value: command.ServiceName},
		{Title: "MODE", Value: serviceMode},
		{Title: "REPLICAS", Value: func(s *api.Service) string { return describe.Replicas(statuses[s.Id]) }},
		{Title: "RUNS", Value: func(s *api.Service) string { return options.Truncate(workload(s.GetSpec().GetTask())) }},
		{Title: "ERROR", Value: func(s *api.Service) string { return statuses[s.Id].GetReason() }},
	}, Extra: []output.Column[*api.Service]{
		{Title: "STATE", Value: func(s *api.Service) string { return output.EnumTitle(statuses[s.Id].GetState()) }},
		{Title: "RESTARTS", Value: func(s *api.Service) string { return strconv.FormatUint(statuses[s.Id].GetRestarts(), 10) }},
		{Title: "IMAGE", Value: func(s *api.Service) string { return workload(s.GetSpec().GetTask()) }},
		{Title: "PORTS", Value: func(s *api.Service) string { return strings.Join(ServicePortTexts(s), ",") }},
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

func newServicePsCommand(a *command.App) *cobra.Command {
	return newPsCommand(a, command.ServiceFinder, ActiveTasks)
}

// newPsCommand builds the ps command for services or jobs. which selects the tasks to show.
func newPsCommand(a *command.App, find func(api.ControlClient) command.Finder[*api.Service],
	which func(tasks []*api.Task, all bool) []*api.Task) *cobra.Command {
	var all bool
	var options output.ListOptions
	c := &cobra.Command{
		Use: "ps SERVICE…", Short: "List the tasks of one or more services", Args: command.Arguments(1, -1),
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			var ids []string
			if err := command.ForEach(c.Context(), a, find(control), args, func(s *api.Service) error {
				ids = append(ids, s.Id)
				return nil
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{ServiceIds: ids}})
			if err != nil {
				return err
			}
			return PrintTasks(c.Context(), a, control, which(r.Tasks, all || FiltersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	output.AddListFlags(c, &options, TaskFilters(nil))
	return c
}

// ServiceFilters returns the filters of a list of services.
func ServiceFilters() output.Filters[*api.Service] {
	mode := func(s *api.Service) string { return strings.ReplaceAll(serviceMode(s), " ", "-") }
	return output.CommonFilters(command.ServiceName, output.SpecLabels, output.Filters[*api.Service]{
		"mode": output.ByValue(mode, "replicated", "global", "replicated-job", "global-job"),
	})
}
