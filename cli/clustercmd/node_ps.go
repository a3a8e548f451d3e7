package clustercmd

import (
	"context"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/cli/servicecmd"
)

func newNodePsCommand(a *command.App) *cobra.Command {
	var all bool
	var options output.ListOptions
	c := &cobra.Command{
		Use: "ps [NODE…]", Short: "List the tasks on one or more nodes (default: this node)", Args: command.Arguments(0, -1),
		Example: "  swarmctl node ps\n  swarmctl node ps --all worker-1 worker-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.Conn.Control()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				self, err := localNodeID(c.Context(), a.Conn)
				if err != nil {
					return err
				}
				args = []string{self}
			}
			selected := &api.ListTasksRequest_Filters{}
			if err := command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) error {
				selected.NodeIds = append(selected.NodeIds, n.Id)
				return nil
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: selected})
			if err != nil {
				return err
			}
			return servicecmd.PrintTasks(c.Context(), a, control, servicecmd.ActiveTasks(r.Tasks, all || servicecmd.FiltersByState(options)), options)
		},
	}
	c.Flags().BoolVarP(&all, "all", "a", false, "Include stopped tasks")
	output.AddListFlags(c, &options, servicecmd.TaskFilters(nil))
	return c
}

// localNodeID returns the ID of the node that serves the socket.
func localNodeID(ctx context.Context, c *command.Connection) (string, error) {
	local, err := c.Local()
	if err != nil {
		return "", err
	}
	node, err := local.Status(ctx, &skep.StatusRequest{})
	return node.GetNodeId(), err
}
