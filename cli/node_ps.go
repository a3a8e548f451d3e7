package cli

import (
	"context"

	"github.com/spf13/cobra"

	"skep/api"
	"skep/api/skep"
)

func newNodePsCommand(a *app) *cobra.Command {
	var all bool
	var options listOptions
	c := &cobra.Command{
		Use: "ps [NODE…]", Short: "List the tasks on one or more nodes (default: this node)", Args: arguments(0, -1),
		Example: "  swarmctl node ps\n  swarmctl node ps --all worker-1 worker-2",
		RunE: func(c *cobra.Command, args []string) error {
			control, err := a.conn.control()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				self, err := a.conn.nodeID(c.Context())
				if err != nil {
					return err
				}
				args = []string{self}
			}
			selected := &api.ListTasksRequest_Filters{}
			if err := each(c.Context(), a, nodeFinder(control), args, func(n *api.Node) error {
				selected.NodeIds = append(selected.NodeIds, n.Id)
				return nil
			}); err != nil {
				return err
			}
			r, err := control.ListTasks(c.Context(), &api.ListTasksRequest{Filters: selected})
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

// nodeID returns the ID of the node that serves the socket.
func (c *connection) nodeID(ctx context.Context) (string, error) {
	local, err := c.local()
	if err != nil {
		return "", err
	}
	node, err := local.Status(ctx, &skep.StatusRequest{})
	return node.GetNodeId(), err
}
