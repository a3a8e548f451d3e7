package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state"
	"skep/internal/sys/escape"
)

func newVolumeDiscardCommand(a *app) *cobra.Command {
	var node string
	var yes bool
	c := &cobra.Command{
		Use: "discard VOLUME --node NODE", Short: "Delete a volume that no service claims from a node", Args: arguments(1, 1),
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
				return usageError(c, errors.New("--node is required: specify the node that has the copy"))
			}
			return a.discardVolume(c.Context(), dataName(args[0]), node, yes)
		},
	}
	c.Flags().StringVar(&node, "node", "", "The `NODE` with the copy")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation, even if data may be lost")
	return c
}

func (a *app) discardVolume(ctx context.Context, volume, node string, yes bool) error {
	request := &skep.DiscardVolumeCopyRequest{Volume: volume, NodeId: node}
	if err := a.nodeIDs(ctx, &request.NodeId); err != nil {
		return err
	}
	loss, err := a.conn.discardLoss(ctx, volume, request.NodeId)
	if err != nil {
		return err
	}
	if loss != "" {
		a.warn(loss)
		if err := a.confirmData("Delete it?", "deleted", yes); err != nil {
			return err
		}
		request.AcceptedLoss = loss
	}
	return a.withVolumeMoves(func(client skep.VolumeMovesClient) error {
		if _, err := client.DiscardVolumeCopy(ctx, request); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Deleted %s on node %s.", coverage.Title(volume), node)))
		return nil
	})
}

// discardLoss returns what discarding a volume may lose.
func (c *connection) discardLoss(ctx context.Context, volume, nodeID string) (string, error) {
	if state.IsReplacedCopy(volume) {
		return volume + " has the data from before a restore, which may be in no backup", nil
	}
	conn, err := c.dial()
	if err != nil {
		return "", err
	}
	listed, err := skep.NewLocalVolumesClient(retryingConn{conn, c.notices}).ListLocalVolumes(ctx, &skep.ListLocalVolumesRequest{})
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
