package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/project/compose"
	"skep/internal/service/describe"
	"skep/internal/sites/site"
	"skep/internal/sites/verdict"
	"skep/internal/state"
	"skep/internal/sys/escape"
	"skep/model"
)

func newStatusCommand(a *app, verb, short string) *cobra.Command {
	var project projectFlags
	var all, quiet, names bool
	c := &cobra.Command{
		Use: verb + " [SERVICE…]", Short: short,
		Long: "Show the state of the project or, outside a project's folder, of the swarm.\nProblems do not change the exit status.",
	}
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "Print only the IDs of the running containers")
	c.Flags().BoolVar(&names, "services", false, "Print only the names of the running services")
	c.Flags().BoolVarP(&all, "all", "a", false, "Include one-off tasks and, in those lists, what has stopped")
	project.register(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if a.format == "json" {
			return errors.New("for JSON, use 'swarmctl cluster health -o json' or 'swarmctl stack ps -o json'")
		}
		ctx, s := c.Context(), &statusReport{app: a, selected: len(args) > 0}
		if s.control, err = a.conn.control(); err != nil {
			return err
		}
		asksForProject := s.selected || changedExcept(c, "all") != ""
		if asksForProject || compose.ProjectFolder(project.options()) != "" {
			s.stack, s.services, err = a.projectServices(ctx, project, args...)
		} else {
			s.services, err = serviceFinder(s.control).list(ctx, query{})
		}
		if err == nil && s.stack != "" {
			s.tasks, err = tasksOfServices(ctx, s.control, s.services...)
		}
		if err != nil {
			return err
		}
		if !all && !s.selected {
			s.services = withoutOneOffs(s.services)
		}
		if quiet || names {
			s.printList(quiet, all)
			return nil
		}
		if err := s.gather(ctx); err != nil {
			return err
		}
		return s.print(ctx)
	}
	return c
}

// tasksOf returns the running tasks of a service, or all.
func (s *statusReport) tasksOf(service *api.Service, all bool) []*api.Task {
	return slices.DeleteFunc(slices.Clone(s.tasks), func(t *api.Task) bool {
		running := t.GetStatus().GetState() == api.TaskState_RUNNING && model.Wanted(t.DesiredState)
		return t.ServiceId != service.Id || !running && !all
	})
}

func (s *statusReport) printList(containers, all bool) {
	for _, service := range s.services {
		tasks := s.tasksOf(service, all)
		if !containers && len(tasks) > 0 {
			fmt.Fprintln(s.Out, serviceKey(s.stack, serviceName(service)))
		}
		for _, t := range tasks {
			if id := t.GetStatus().GetContainer().GetContainerId(); containers && id != "" {
				fmt.Fprintln(s.Out, escape.Line(id))
			}
		}
	}
}

func (s *statusReport) print(ctx context.Context) error {
	subject, printTables := "The swarm", s.printSwarm
	if s.stack != "" {
		subject, printTables = "Stack "+s.stack, s.printProject
	}
	if s.selected {
		subject = "Part of stack " + s.stack
	}
	if s.conn.target.context != "" {
		subject += " on " + s.conn.target.context
	}
	s.paragraph(subject + ": " + s.verdict() + ".")
	s.printProblems(s.problems)
	fmt.Fprintln(s.Out)
	if err := printTables(ctx); err != nil {
		return err
	}
	fmt.Fprintln(s.Out)
	if s.stack != "" {
		s.paragraph("Last deploy: " + s.lastDeploy(ctx, s.stack))
		s.printAutoUpdates(ctx)
	}
	s.paragraph("Last backup: " + s.lastBackup)
	if s.elsewhere {
		s.paragraph("The rest of the swarm has problems: see 'swarmctl cluster health'.")
	}
	for _, text := range s.unchecked {
		s.paragraph("Not checked: " + text)
	}
	return ctx.Err()
}

func (s *statusReport) printProject(ctx context.Context) error {
	names, err := nodeNames(ctx, s.control)
	if err != nil {
		return err
	}
	return rows(s.console, s.services, []column[*api.Service]{
		{"SERVICE", func(v *api.Service) string { return serviceKey(s.stack, serviceName(v)) }},
		{"RUNNING", func(v *api.Service) string { return describe.Replicas(s.statuses[v.Id]) }},
		{"NODE", func(v *api.Service) string {
			nodes := map[string]bool{}
			for _, t := range s.tasksOf(v, false) {
				nodes[t.NodeId] = true
			}
			return firstFew(sortedKeys(nodes), func(id string) string { return cmp.Or(names[id], id) })
		}},
		{"PORTS", func(v *api.Service) string { return every(servicePortTexts(v), escape.Line) }},
		{"SITE", func(v *api.Service) string {
			return cmp.Or(every(s.sites[serviceName(v)], siteStatus), every(site.Hosts(v.Spec), escape.Line))
		}},
	})
}

func siteStatus(checked *skep.CheckedSite) string {
	text := strings.TrimSuffix(siteText(checked), "; "+verdict.NamePage) // a deploy gives that advice
	if c := checked.Answer.GetCertificate(); c != nil && !checked.Answer.DefaultCertificate {
		text += " (certificate: " + timeLeft(time.Now(), c.NotAfter) + ")"
	}
	return text
}

func (s *statusReport) printSwarm(ctx context.Context) error {
	nodes, err := nodeFinder(s.control).list(ctx, query{})
	if err != nil {
		return err
	}
	slices.SortFunc(nodes, func(x, y *api.Node) int { return cmp.Compare(nodeName(x), nodeName(y)) })
	hosts := map[string][]string{}
	for _, v := range s.services {
		hosts[claims.StackOf(v)] = append(hosts[claims.StackOf(v)], site.Hosts(v.Spec)...)
	}
	err = rows(s.console, summarizeStacks(s.services, s.statuses), []column[stackRow]{
		{"STACK", func(r stackRow) string { return cmp.Or(r.Name, "(none)") }},
		{"STATE", stackRow.stateText},
		{"SITE", func(r stackRow) string { return firstFew(hosts[r.Name], escape.Line) }},
		{"LAST DEPLOY", func(r stackRow) string { return s.lastDeploy(ctx, r.Name) }},
	})
	if err != nil {
		return err
	}
	fmt.Fprintln(s.Out)
	return rows(s.console, nodes, []column[*api.Node]{
		{"MACHINE", nodeName},
		{"STATUS", func(n *api.Node) string { return title(n.GetStatus().GetState()) }},
		{"AVAILABILITY", func(n *api.Node) string { return title(n.GetSpec().GetAvailability()) }},
		{"MANAGER", managerStatus},
	})
}

func (s *statusReport) printAutoUpdates(ctx context.Context) {
	if !slices.ContainsFunc(s.services, func(v *api.Service) bool { return state.HasAutoUpdates(v.Spec) }) {
		return
	}
	history, _ := s.revisionsOf(ctx, s.stack) // the line of the last deploy has the error
	updates := history.GetAutoUpdates()
	if updates.GetLastAt() != nil {
		s.paragraph("Last update: " + age(time.Now(), updates.LastAt) + ", " + updates.Last)
	}
	for _, next := range updates.GetNext() {
		s.paragraph("Next update: " + next)
	}
}

func (s *statusReport) lastDeploy(ctx context.Context, stack string) string {
	if stack == "" {
		return ""
	}
	history, err := s.revisionsOf(ctx, stack)
	if err != nil {
		return "unknown: " + s.conn.errorText(err)
	}
	if len(history.GetRevisions()) == 0 {
		return "none recorded"
	}
	r := history.Revisions[len(history.Revisions)-1]
	text := fmt.Sprint("revision ", r.Number)
	if r.Outcome != skep.StackRevision_SUCCEEDED {
		text += " (" + title(r.Outcome) + ")"
	} else if r.Rollback {
		text += " (" + describe.RevisionAction(r) + ")"
	}
	text += ", " + age(time.Now(), r.Time)
	if s.stack != "" && r.User != "" {
		text += ", by " + r.User
	}
	if s.stack != "" && r.Message != "" {
		text += ": " + r.Message
	}
	return text
}
