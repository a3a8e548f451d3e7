package datacmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/cli/command"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func newVolumeDiscardCommand(a *command.App) *cobra.Command {
	var node string
	var yes bool
	c := &cobra.Command{
		Use: "discard VOLUME --node NODE", Short: "Delete a volume that no service claims from a node", Args: command.Arguments(1, 1),
		Long: `Delete the copy of a volume that remains on a node after a move, a restore, a failover
or 'swarmctl volume release'. The containers of the finished tasks that used it are also
deleted.

If the volume was moved and the new node confirms that it has the data, the copy is
deleted at once. Otherwise the command explains what may be lost, and asks for
confirmation. It never deletes a volume that a service claims.

VOLUME may also be a volume or a folder that a restore has replaced, as listed by
'swarmctl volume restores', or an image volume that a later one has replaced. It is
refused while a service or a container mounts it.`,
		Example: "  swarmctl volume discard shop_data --node host-1",
		RunE: func(c *cobra.Command, args []string) error {
			if node == "" {
				return command.UsageError(c, errors.New("--node is required: specify the node that has the copy"))
			}
			return discardVolume(c.Context(), a, dataName(args[0]), node, yes)
		},
	}
	c.Flags().StringVar(&node, "node", "", "The `NODE` with the copy")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation, even if data may be lost")
	return c
}

func discardVolume(ctx context.Context, a *command.App, volume, node string, yes bool) error {
	request := &skep.DiscardVolumeCopyRequest{Volume: volume, NodeId: node}
	if err := resolveNodeIDs(ctx, a, &request.NodeId); err != nil {
		return err
	}
	loss, err := discardLoss(ctx, a.Conn, volume, request.NodeId)
	if err != nil {
		return err
	}
	if loss != "" {
		a.Warn(loss)
		if err := ConfirmDataChange(a, "Delete it?", "deleted", yes); err != nil {
			return err
		}
		request.AcceptedLoss = loss
	}
	return withVolumeMoves(a, func(client skep.VolumeMovesClient) error {
		if _, err := client.DiscardVolumeCopy(ctx, request); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Deleted %s on node %s.", coverage.Title(volume), node)))
		return nil
	})
}

// discardLoss returns what discarding a volume may lose.
func discardLoss(ctx context.Context, c *command.Connection, volume, nodeID string) (string, error) {
	if state.IsReplacedCopy(volume) {
		return volume + " has the data from before a restore, which may be in no backup", nil
	}
	conn, err := c.Dial()
	if err != nil {
		return "", err
	}
	volumes := skep.NewLocalVolumesClient(command.RetryingConn{ClientConnInterface: conn, Notices: c.Notices})
	listed, err := volumes.ListLocalVolumes(ctx, &skep.ListLocalVolumesRequest{})
	if err != nil {
		return "", err
	}
	for _, v := range listed.GetVolumes() {
		if v.Name == volume && v.NodeId == nodeID {
			return v.DiscardLoss, nil
		}
	}
	return "", nil
}
