package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
	"skep/cli/servicecmd"
	"skep/internal/service/describe"
	"skep/internal/state"
)

// NewNodeCommand returns "swarmctl node" and its subcommands.
func NewNodeCommand(a *command.App) *cobra.Command {
	return command.NewGroup("node", "Manage nodes",
		newNodeAddCommand(a), newNodeListCommand(a), newNodeInspectCommand(a), newNodePsCommand(a),
		newNodeUpdateCommand(a), newNodeRemoveCommand(a),
		newNodeAvailabilityCommand(a, "activate", "Allow new tasks on one or more nodes", "active", api.NodeSpec_ACTIVE),
		newNodeAvailabilityCommand(a, "pause", "Stop scheduling new tasks on one or more nodes", "paused", api.NodeSpec_PAUSE),
		newNodePromoteCommand(a), newNodeDemoteCommand(a),
		newNodeDrainCommand(a), newNodePruneCommand(a),
	)
}

func newNodeListCommand(a *command.App) *cobra.Command {
	var options output.ListOptions
	supported := nodeFilters()
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List nodes", Args: command.Arguments(0, 0),
		Example: "  swarmctl node ls\n  swarmctl node ls -q",
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			r, err := control.ListNodes(c.Context(), &api.ListNodesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Nodes, func(x, y *api.Node) int { return strings.Compare(command.NodeName(x), command.NodeName(y)) })
			return output.List(a.Console, options, r.Nodes, output.Listing[*api.Node]{Filters: supported, Labels: output.SpecLabels[*api.Node], Columns: []output.Column[*api.Node]{
				{Title: "ID", Value: (*api.Node).GetId},
				{Title: "HOSTNAME", Value: command.RawNodeName},
				{Title: "STATUS", Value: func(n *api.Node) string { return output.EnumTitle(n.GetStatus().GetState()) }},
				{Title: "AVAILABILITY", Value: func(n *api.Node) string { return output.EnumTitle(n.GetSpec().GetAvailability()) }},
				{Title: "ROLE", Value: func(n *api.Node) string { return output.EnumTitle(n.Role) }},
				{Title: "MANAGER STATUS", Value: ManagerStatus},
				{Title: "ADDRESS", Value: func(n *api.Node) string { return n.GetStatus().GetAddr() }},
			}, Extra: []output.Column[*api.Node]{
				{Title: "ENGINE VERSION", Value: func(n *api.Node) string { return n.GetDescription().GetEngine().GetEngineVersion() }},
			}})
		},
	}
	output.AddListFlags(c, &options, supported)
	return c
}

// nodeFilters follows Docker: label selects engine labels, and node.label node labels.
func nodeFilters() output.Filters[*api.Node] {
	engineLabels := func(n *api.Node) map[string]string { return n.GetDescription().GetEngine().GetLabels() }
	return output.CommonFilters(command.RawNodeName, engineLabels, output.Filters[*api.Node]{
		"node.label": output.ByLabel(output.SpecLabels[*api.Node]),
		"role":       output.ByValue(func(n *api.Node) string { return n.Role.String() }, "manager", "worker"),
		"membership": output.ByValue(func(n *api.Node) string { return n.GetSpec().GetMembership().String() }, "accepted", "pending"),
	})
}

// ManagerStatus returns "Leader" or the reachability of a manager, and "" for a worker.
func ManagerStatus(n *api.Node) string {
	m := n.ManagerStatus
	switch {
	case m == nil:
		return ""
	case m.Leader:
		return "Leader"
	}
	return output.EnumTitle(m.Reachability)
}

func newNodeInspectCommand(a *command.App) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "inspect NODE", Short: "Display details of a node and its tasks", Args: command.Arguments(1, 1),
		Example: "  swarmctl node inspect host-1\n  swarmctl node inspect host-1 --all",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			n, err := command.NodeFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if err := output.Inspect(a.Console, n, func(s *output.Summary) { summarizeNode(s, n) }); err != nil || a.Format == "json" {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{NodeIds: []string{n.Id}}})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out)
			return servicecmd.PrintTasks(c.Context(), a, control, servicecmd.ActiveTasks(r.Tasks, all), output.ListOptions{})
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	return c
}

func summarizeNode(s *output.Summary, n *api.Node) {
	d := n.GetDescription()
	s.Line("ID", n.Id)
	s.Line("Hostname", d.GetHostname())
	s.Line("Status", output.EnumTitle(n.GetStatus().GetState()))
	s.Line("Status message", n.GetStatus().GetMessage())
	s.Line("Address", n.GetStatus().GetAddr())
	s.Line("Availability", output.EnumTitle(n.GetSpec().GetAvailability()))
	s.Line("Role", output.EnumTitle(n.Role))
	if m := n.ManagerStatus; m != nil {
		s.Line("Manager status", ManagerStatus(n))
		s.Line("Manager address", m.Addr)
	}
	s.Labels("Label", n.GetSpec().GetAnnotations().GetLabels())
	s.Line("Platform", strings.Trim(d.GetPlatform().GetOs()+"/"+d.GetPlatform().GetArchitecture(), "/"))
	if r := d.GetResources(); r != nil {
		s.Linef("CPUs", "%g", float64(r.NanoCpus)/1e9)
		s.Line("Memory", output.BytesText(r.MemoryBytes))
		for _, g := range r.Generic {
			s.Line("Generic resource", describe.GenericResource(g))
		}
	}
	s.Line("Engine version", d.GetEngine().GetEngineVersion())
	for _, p := range d.GetEngine().GetPlugins() {
		s.Line("Plugin", p.Type+"/"+p.Name)
	}
	s.Labels("Engine label", d.GetEngine().GetLabels())
}

// editNode changes the spec of a node.
func editNode(ctx context.Context, control api.ControlClient, n *api.Node, edit func(*api.NodeSpec)) error {
	return command.RetryOnConflict(n, func(n *api.Node) error {
		spec := proto.CloneOf(n.GetSpec())
		if spec == nil {
			spec = &api.NodeSpec{}
		}
		edit(spec)
		_, err := control.UpdateNode(ctx, &api.UpdateNodeRequest{NodeId: n.Id, NodeVersion: n.GetMeta().GetVersion(), Spec: spec})
		return err
	}, func() (*api.Node, error) {
		r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: n.Id})
		return r.GetNode(), err
	})
}

func newNodeAvailabilityCommand(a *command.App, verb, short, already string, want api.NodeSpec_Availability) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NODE…", Short: short, Args: command.Arguments(1, -1),
		Example: "  swarmctl node " + verb + " host-1 host-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) error {
				if n.GetSpec().GetAvailability() == want {
					return fmt.Errorf("node %s is already %s", command.NodeName(n), already)
				}
				return editNode(c.Context(), control, n, func(s *api.NodeSpec) { s.Availability = want })
			})
		},
	}
}

func newNodeUpdateCommand(a *command.App) *cobra.Command {
	var replace, add *map[string]string
	var remove []string
	var availability, role string
	c := &cobra.Command{
		Use: "update NODE", Short: "Update a node", Args: command.Arguments(1, 1),
		Example: "  swarmctl node update host-1 --label-add zone=a --label-rm old",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			n, err := command.NodeFinder(control).Find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if command.ChangedExcept(c) == "" {
				return fmt.Errorf("nothing to change: specify --label-add, --label-rm, --label, --availability or --role")
			}
			newAvailability, err := command.ParseEnum[api.NodeSpec_Availability](availability, api.NodeSpec_Availability_value)
			if err != nil && c.Flags().Changed("availability") {
				return fmt.Errorf("--availability: %w", err)
			}
			newRole, err := command.ParseEnum[api.NodeRole](role, api.NodeRole_value)
			if err != nil && c.Flags().Changed("role") {
				return fmt.Errorf("--role: %w", err)
			}
			if availability != "" && newAvailability == api.NodeSpec_DRAIN {
				if err := datacmd.WarnOfEviction(c.Context(), a, &skep.PreviewEvictionRequest{NodeId: n.Id}); err != nil {
					return err
				}
			}
			var warnings []string
			err = editNode(c.Context(), control, n, func(s *api.NodeSpec) {
				if availability != "" {
					s.Availability = newAvailability
				}
				if role != "" {
					s.DesiredRole = newRole
				}
				before := output.SortedKeys(command.OrNew(&s.Annotations).Labels)
				if c.Flags().Changed("label") {
					s.Annotations.Labels = *replace
					warnings = command.DroppedWarning("label", "label-add", before, append(output.SortedKeys(*replace), output.SortedKeys(*add)...))
				}
				command.EditLabels(&s.Annotations.Labels, *add, remove)
			})
			if err == nil {
				a.Warn(warnings...)
			}
			return err
		},
	}
	c.Flags().StringVar(&availability, "availability", "", "`AVAILABILITY` of the node: active, pause or drain")
	c.Flags().StringVar(&role, "role", "", "`ROLE` of the node: worker or manager; does not wait for the change")
	add = command.PairsFlag(c.Flags(), "label-add", "", "Add or update a label `KEY=VALUE`")
	c.Flags().StringSliceVar(&remove, "label-rm", nil, "Remove a label by `KEY`")
	replace = command.PairsFlag(c.Flags(), "label", "", "Replace all labels with `KEY=VALUE`")
	return c
}

func newNodeRemoveCommand(a *command.App) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "rm NODE…", Aliases: []string{"remove"}, Short: "Remove one or more nodes from the swarm", Args: command.Arguments(1, -1),
		Long: `Remove nodes that have left or are down.

Demote a manager first with 'swarmctl node demote', even if it is down. A worker
that has left is marked down after three missed heartbeats, 15 seconds by default.`,
		Example: "  swarmctl node rm host-1\n  swarmctl node demote host-2 && swarmctl node rm host-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			return command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) error {
				removal := &skep.PreviewEvictionRequest{NodeId: n.Id, Remove: true}
				if err := datacmd.WarnOfEviction(c.Context(), a, removal); err != nil {
					return err
				}
				warnOfKeys := datacmd.BackupKeyWarner(c.Context(), a)
				_, err := control.RemoveNode(c.Context(), &api.RemoveNodeRequest{NodeId: n.Id, Force: force})
				if err == nil {
					fmt.Fprintln(a.Out, n.Id)
					warnOfKeys(n.Id, state.NodeName(n))
				}
				return err
			})
		},
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "Remove a node even if it is not down")
	return c
}
