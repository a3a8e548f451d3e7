package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func newNodeCommand(a *app) *cobra.Command {
	return commandGroup("node", "Manage nodes",
		newNodeAddCommand(a), newNodeListCommand(a), newNodeInspectCommand(a), newNodePsCommand(a),
		newNodeUpdateCommand(a), newNodeRemoveCommand(a),
		newNodeAvailabilityCommand(a, "activate", "Allow new tasks on one or more nodes", "active", api.NodeSpec_ACTIVE),
		newNodeAvailabilityCommand(a, "pause", "Stop scheduling new tasks on one or more nodes", "paused", api.NodeSpec_PAUSE),
		newNodePromoteCommand(a), newNodeDemoteCommand(a),
		newNodeDrainCommand(a), newNodePruneCommand(a),
	)
}

func nodeFinder(control api.ControlClient) finder[*api.Node] {
	return finder[*api.Node]{
		kind: "node",
		name: nodeName,
		get: func(ctx context.Context, id string) (*api.Node, error) {
			r, err := control.GetNode(ctx, &api.GetNodeRequest{NodeId: id})
			return r.GetNode(), err
		},
		list: func(ctx context.Context, q query) ([]*api.Node, error) {
			r, err := control.ListNodes(ctx, &api.ListNodesRequest{Filters: &api.ListNodesRequest_Filters{
				Names: q.names, NamePrefixes: q.namePrefixes, IdPrefixes: q.idPrefixes}})
			return r.GetNodes(), err
		},
	}
}

// nodeName returns a node's name for display. It is escaped because the node chooses it.
func nodeName(n *api.Node) string { return escape.Line(rawNodeName(n)) }

// rawNodeName is for listings, which match filters against the exact name and escape their own output.
func rawNodeName(n *api.Node) string {
	return cmp.Or(n.GetDescription().GetHostname(), n.GetSpec().GetAnnotations().GetName(), n.Id)
}

func nodeNames(ctx context.Context, control api.ControlClient) (map[string]string, error) {
	r, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	names := make(map[string]string, len(r.Nodes))
	for _, n := range r.Nodes {
		names[n.Id] = rawNodeName(n)
	}
	return names, nil
}

func newNodeListCommand(a *app) *cobra.Command {
	var options listOptions
	supported := nodeFilters()
	c := &cobra.Command{
		Use: "ls", Aliases: []string{"list"}, Short: "List nodes", Args: arguments(0, 0),
		Example: "  swarmctl node ls\n  swarmctl node ls -q",
		RunE: func(c *cobra.Command, _ []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			r, err := control.ListNodes(c.Context(), &api.ListNodesRequest{})
			if err != nil {
				return err
			}
			slices.SortStableFunc(r.Nodes, func(x, y *api.Node) int { return strings.Compare(nodeName(x), nodeName(y)) })
			return list(a.console, options, r.Nodes, listing[*api.Node]{filters: supported, labels: specLabels[*api.Node], columns: []column[*api.Node]{
				{"ID", (*api.Node).GetId},
				{"HOSTNAME", rawNodeName},
				{"STATUS", func(n *api.Node) string { return title(n.GetStatus().GetState()) }},
				{"AVAILABILITY", func(n *api.Node) string { return title(n.GetSpec().GetAvailability()) }},
				{"ROLE", func(n *api.Node) string { return title(n.Role) }},
				{"MANAGER STATUS", managerStatus},
				{"ADDRESS", func(n *api.Node) string { return n.GetStatus().GetAddr() }},
			}, extra: []column[*api.Node]{
				{"ENGINE VERSION", func(n *api.Node) string { return n.GetDescription().GetEngine().GetEngineVersion() }},
			}})
		},
	}
	addListFlags(c, &options, supported)
	return c
}

// nodeFilters follows Docker: label selects engine labels, and node.label node labels.
func nodeFilters() filters[*api.Node] {
	engineLabels := func(n *api.Node) map[string]string { return n.GetDescription().GetEngine().GetLabels() }
	return commonFilters(rawNodeName, engineLabels, filters[*api.Node]{
		"node.label": byLabel(specLabels[*api.Node]),
		"role":       byValue(func(n *api.Node) string { return n.Role.String() }, "manager", "worker"),
		"membership": byValue(func(n *api.Node) string { return n.GetSpec().GetMembership().String() }, "accepted", "pending"),
	})
}

func managerStatus(n *api.Node) string {
	m := n.ManagerStatus
	switch {
	case m == nil:
		return ""
	case m.Leader:
		return "Leader"
	}
	return title(m.Reachability)
}

func newNodeInspectCommand(a *app) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "inspect NODE", Short: "Display details of a node and its tasks", Args: arguments(1, 1),
		Example: "  swarmctl node inspect host-1\n  swarmctl node inspect host-1 --all",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			n, err := nodeFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if err := inspect(a.console, n, func(s *summary) { summarizeNode(s, n) }); err != nil || a.format == "json" {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{NodeIds: []string{n.Id}}})
			if err != nil {
				return err
			}
			fmt.Fprintln(a.Out)
			return a.printTasks(c.Context(), control, activeTasks(r.Tasks, all), listOptions{})
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	return c
}

func summarizeNode(s *summary, n *api.Node) {
	d := n.GetDescription()
	s.line("ID", n.Id)
	s.line("Hostname", d.GetHostname())
	s.line("Status", title(n.GetStatus().GetState()))
	s.line("Status message", n.GetStatus().GetMessage())
	s.line("Address", n.GetStatus().GetAddr())
	s.line("Availability", title(n.GetSpec().GetAvailability()))
	s.line("Role", title(n.Role))
	if m := n.ManagerStatus; m != nil {
		s.line("Manager status", managerStatus(n))
		s.line("Manager address", m.Addr)
	}
	s.labels("Label", n.GetSpec().GetAnnotations().GetLabels())
	s.line("Platform", strings.Trim(d.GetPlatform().GetOs()+"/"+d.GetPlatform().GetArchitecture(), "/"))
	if r := d.GetResources(); r != nil {
		s.linef("CPUs", "%g", float64(r.NanoCpus)/1e9)
		s.line("Memory", bytesText(r.MemoryBytes))
		for _, g := range r.Generic {
			s.line("Generic resource", describe.GenericResource(g))
		}
	}
	s.line("Engine version", d.GetEngine().GetEngineVersion())
	for _, p := range d.GetEngine().GetPlugins() {
		s.line("Plugin", p.Type+"/"+p.Name)
	}
	s.labels("Engine label", d.GetEngine().GetLabels())
}

// editNode changes the spec of a node.
func editNode(ctx context.Context, control api.ControlClient, n *api.Node, edit func(*api.NodeSpec)) error {
	return retryOnConflict(n, func(n *api.Node) error {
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

// retryOnConflict calls write, and after a version conflict reads the object and tries again:
// status updates by the managers also change the version. If read fails, the conflict is returned.
func retryOnConflict[T interface{ GetMeta() *api.Meta }](object T, write func(T) error, read func() (T, error)) error {
	for {
		err := write(object)
		if status.Code(err) != codes.Aborted {
			return err
		}
		now, readErr := read()
		if readErr != nil || now.GetMeta().GetVersion().GetIndex() == object.GetMeta().GetVersion().GetIndex() {
			return err
		}
		object = now
	}
}

func newNodeAvailabilityCommand(a *app, verb, short, already string, want api.NodeSpec_Availability) *cobra.Command {
	return &cobra.Command{
		Use: verb + " NODE…", Short: short, Args: arguments(1, -1),
		Example: "  swarmctl node " + verb + " host-1 host-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, nodeFinder(control), args, func(n *api.Node) error {
				if n.GetSpec().GetAvailability() == want {
					return fmt.Errorf("node %s is already %s", nodeName(n), already)
				}
				return editNode(c.Context(), control, n, func(s *api.NodeSpec) { s.Availability = want })
			})
		},
	}
}

func newNodeUpdateCommand(a *app) *cobra.Command {
	var replace, add *map[string]string
	var remove []string
	var availability, role string
	c := &cobra.Command{
		Use: "update NODE", Short: "Update a node", Args: arguments(1, 1),
		Example: "  swarmctl node update host-1 --label-add zone=a --label-rm old",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			n, err := nodeFinder(control).find(c.Context(), args[0])
			if err != nil {
				return err
			}
			if changedExcept(c) == "" {
				return fmt.Errorf("nothing to change: specify --label-add, --label-rm, --label, --availability or --role")
			}
			newAvailability, err := parseEnum[api.NodeSpec_Availability](availability, api.NodeSpec_Availability_value)
			if err != nil && c.Flags().Changed("availability") {
				return fmt.Errorf("--availability: %w", err)
			}
			newRole, err := parseEnum[api.NodeRole](role, api.NodeRole_value)
			if err != nil && c.Flags().Changed("role") {
				return fmt.Errorf("--role: %w", err)
			}
			if availability != "" && newAvailability == api.NodeSpec_DRAIN {
				if err := a.warnOfEviction(c.Context(), &skep.PreviewEvictionRequest{NodeId: n.Id}); err != nil {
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
				before := sortedKeys(orNew(&s.Annotations).Labels)
				if c.Flags().Changed("label") {
					s.Annotations.Labels = *replace
					warnings = droppedWarning("label", "label-add", before, append(sortedKeys(*replace), sortedKeys(*add)...))
				}
				editLabels(&s.Annotations.Labels, *add, remove)
			})
			if err == nil {
				a.warn(warnings...)
			}
			return err
		},
	}
	c.Flags().StringVar(&availability, "availability", "", "`AVAILABILITY` of the node: active, pause or drain")
	c.Flags().StringVar(&role, "role", "", "`ROLE` of the node: worker or manager; does not wait for the change")
	add = pairs(c.Flags(), "label-add", "", "Add or update a label `KEY=VALUE`")
	c.Flags().StringSliceVar(&remove, "label-rm", nil, "Remove a label by `KEY`")
	replace = pairs(c.Flags(), "label", "", "Replace all labels with `KEY=VALUE`")
	return c
}

func editLabels(labels *map[string]string, add map[string]string, remove []string) {
	for key, value := range add {
		if *labels == nil {
			*labels = map[string]string{}
		}
		(*labels)[key] = value
	}
	for _, key := range remove {
		delete(*labels, key)
	}
}

func newNodeRemoveCommand(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "rm NODE…", Aliases: []string{"remove"}, Short: "Remove one or more nodes from the swarm", Args: arguments(1, -1),
		Long: `Remove nodes that have left or are down.

Demote a manager first with 'swarmctl node demote', even if it is down. A worker
that has left is marked down after three missed heartbeats, 15 seconds by default.`,
		Example: "  swarmctl node rm host-1\n  swarmctl node demote host-2 && swarmctl node rm host-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			return each(c.Context(), a, nodeFinder(control), args, func(n *api.Node) error {
				removal := &skep.PreviewEvictionRequest{NodeId: n.Id, Remove: true}
				if err := a.warnOfEviction(c.Context(), removal); err != nil {
					return err
				}
				warnOfKeys := a.backupKeyWarner(c.Context())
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
