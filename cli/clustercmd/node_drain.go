package clustercmd

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/datacmd"
	"skep/internal/sys/escape"
)

func newNodeDrainCommand(a *command.App) *cobra.Command {
	var flags datacmd.TaskMoveFlags
	var wait, force, moveData bool
	var data datacmd.DataMoveFlags
	var silence time.Duration
	c := &cobra.Command{
		Use: "drain NODE…", Short: "Move all tasks off one or more nodes", Args: command.Arguments(1, -1),
		Long: `Move all tasks off one or more nodes, and schedule no new ones there.

Each service moves in its update order, at its update parallelism, and keeps the
number of replicas in its label skep.disruption.min-available running. Tasks that
have not moved by the deadline are stopped. 'swarmctl node activate' ends a drain.

A task that can move stays until another node has its image. With --wait, the command
fails if a service that it has tried to move is down afterwards.

For an hour, receivers of notifications do not hear of the problems that follow
from the drain, or that the node is down.

With --move-data, the node's local volumes and the folders of its projects first move
to other nodes, as with 'swarmctl stack move'. So do the services that would wait for
the node, and a project's single services with files outside their volumes. The leader
drains the node once all of them have moved. If services keep data in other bind
mounts, the command changes nothing, and prints the steps that copy those and drain
the node.

With --wait, --force, --deadline or --silence, the node may be draining already.`,
		Example: "  swarmctl node drain --wait host-1\n  swarmctl node drain --force host-1 host-2\n" +
			"  swarmctl node drain --silence 8h host-1\n  swarmctl node drain --move-data host-1",
	}
	c.Flags().BoolVar(&wait, "wait", false, "Wait until the tasks have moved, and show what blocks them")
	c.Flags().BoolVarP(&force, "force", "f", false, "Stop all tasks now")
	c.Flags().DurationVar(&silence, "silence", 0, "Send no notifications about the drain for `TIME` from now (default: 1h from its start)")
	c.Flags().BoolVar(&moveData, "move-data", false, "Move the node's volumes and project folders to other nodes first")
	c.Flags().StringVar(&data.Request.To, "to", "", "With --move-data, the `NODE` that gets the data (default: any that can)")
	c.Flags().BoolVarP(&data.Yes, "yes", "y", false, "With --move-data, do not ask")
	flags.Register(c, "Stop the tasks that have not moved after `TIME`")
	c.RunE = func(c *cobra.Command, args []string) error {
		if c.Flags().Changed("timeout") && !wait {
			return command.UsageError(c, errors.New("--timeout limits the wait, so it needs --wait; to limit the drain, use --deadline"))
		}
		switch {
		case !moveData && (data.Yes || c.Flags().Changed("to")):
			return command.UsageError(c, errors.New("--to and --yes need --move-data"))
		case moveData && (len(args) > 1 || args[0] == "" || force || c.Flags().Changed("deadline") || c.Flags().Changed("silence")):
			return command.UsageError(c, errors.New("--move-data takes one node, and none of --force, --deadline and --silence: "+
				"give those in a second drain"))
		case moveData:
			data.Request.From = args[0]
			if moved, err := datacmd.MoveData(c.Context(), a, &data); err != nil {
				return err
			} else if moved && !wait {
				fmt.Fprintf(a.Out, "Node %s is draining.\n", escape.Line(args[0]))
				return nil
			}
		}
		control, err := a.Conn.Control()
		if err != nil {
			return err
		}
		maintenance, err := a.Conn.Maintenance()
		if err != nil {
			return err
		}
		if c.Flags().Changed("silence") {
			if err := a.Conn.RequireRelease(c.Context()); err != nil {
				return err
			}
		}
		var nodes []*api.Node
		failed := command.ForEach(c.Context(), a, command.NodeFinder(control), args, func(n *api.Node) (err error) {
			drain := &skep.PreviewEvictionRequest{NodeId: n.Id, Force: force}
			if err := datacmd.WarnOfEviction(c.Context(), a, drain); err != nil {
				return err
			}
			request := &skep.DrainRequest{NodeId: n.Id, Force: force, Deadline: flags.RequestedDeadline(c)}
			if c.Flags().Changed("silence") {
				request.Silence = durationpb.New(silence)
			}
			switch {
			case force, request.Deadline != nil, request.Silence != nil:
				_, err = maintenance.Drain(c.Context(), request)
			case n.GetSpec().GetAvailability() != api.NodeSpec_DRAIN:
				err = editNode(c.Context(), control, n, func(s *api.NodeSpec) { s.Availability = api.NodeSpec_DRAIN })
			case !wait:
				err = fmt.Errorf("node %s is already drained", command.NodeName(n))
			}
			if err == nil && wait {
				nodes = append(nodes, n)
			}
			return err
		})
		// All nodes are draining by now, so no task moves from one of them to another.
		for _, n := range nodes {
			watch := newDrainWatch(control, maintenance, n)
			if err := awaitDrain(c.Context(), a, watch, flags); err != nil {
				return errors.Join(failed, err)
			}
			failed = errors.Join(failed, watch.failure())
		}
		return failed
	}
	return c
}
