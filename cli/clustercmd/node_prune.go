package clustercmd

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/cli/output"
)

func newNodePruneCommand(a *command.App) *cobra.Command {
	var downFor time.Duration
	var dryRun bool
	c := &cobra.Command{
		Use: "prune --down-for TIME", Short: "Remove nodes that have been down for a long time", Args: command.Arguments(0, 0),
		Long: `Remove the workers that have been down for at least the given time, and list them.

A removed node has to join the swarm again. Changing a node that is down, such as
its labels, restarts its count. Managers are never removed; demote them first.`,
		Example: "  swarmctl node prune --down-for 72h --dry-run\n  swarmctl node prune --down-for 72h",
		RunE: func(c *cobra.Command, _ []string) error {
			if !c.Flags().Changed("down-for") {
				return command.UsageError(c, errors.New("--down-for is required: specify how long a node must have been down, such as 72h"))
			}
			maintenance, err := a.Conn.Maintenance()
			if err != nil {
				return err
			}
			request := &skep.PruneNodesRequest{DownFor: durationpb.New(downFor), DryRun: true}
			r, err := maintenance.PruneNodes(c.Context(), request)
			if err != nil {
				return err
			}
			for _, n := range r.Nodes {
				removal := &skep.PreviewEvictionRequest{NodeId: n.Id, Remove: true}
				if err := datacmd.WarnOfEviction(c.Context(), a, removal); err != nil {
					return err
				}
			}
			if request.DryRun = dryRun; !dryRun {
				warnOfKeys := datacmd.BackupKeyWarner(c.Context(), a)
				if r, err = maintenance.PruneNodes(c.Context(), request); err != nil {
					return err
				}
				for _, n := range r.Nodes {
					warnOfKeys(n.Id, n.Hostname)
				}
			}
			if a.Format == "json" {
				return output.Inspect(a.Console, r, nil)
			}
			for _, skipped := range r.Skipped {
				a.Warn("skipped node " + skipped.Name + ": " + skipped.Reason)
			}
			return output.PrintTable(a.Console, r.Nodes, []output.Column[*skep.PrunedNode]{
				{Title: "ID", Value: (*skep.PrunedNode).GetId},
				{Title: "HOSTNAME", Value: (*skep.PrunedNode).GetHostname},
				{Title: "DOWN SINCE", Value: func(n *skep.PrunedNode) string { return output.Age(time.Now(), n.DownSince) }},
			})
		},
	}
	c.Flags().DurationVar(&downFor, "down-for", 0, "Minimum `TIME` that a node has been down")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "List the nodes without removing them")
	return c
}
