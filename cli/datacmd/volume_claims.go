package datacmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
)

func claimsClient(c *command.Connection) (skep.VolumeClaimsClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewVolumeClaimsClient(command.RetryingConn{ClientConnInterface: conn, Notices: c.Notices}), nil
}

func newVolumeClaimsCommand(a *command.App) *cobra.Command {
	return &cobra.Command{
		Use: "claims", Short: "List the nodes that hold the local data of services", Args: command.Arguments(0, 0),
		Long: `List the claims, which record the node that has each replica's local volumes.

STATE is "in use" while a task uses the volume, "idle" until the replica runs again,
or "left behind" if the replica started on another node without the data. CHECK
shows whether the node has confirmed that it still has the volume.`,
		Example: "  swarmctl volume claims",
		RunE: func(c *cobra.Command, _ []string) error {
			client, err := claimsClient(a.Conn)
			if err != nil {
				return err
			}
			r, err := client.ListClaims(c.Context(), &skep.ListClaimsRequest{})
			if err != nil {
				return err
			}
			return printClaims(a.Console, r.Claims)
		},
	}
}

func newVolumeReleaseCommand(a *command.App) *cobra.Command {
	request := &skep.ReleaseClaimsRequest{}
	c := &cobra.Command{
		Use: "release VOLUME", Short: "Forget that a node holds a local volume", Args: command.Arguments(1, 1),
		Long: `Release the unused claims to a volume on one node. A task that is waiting for that
node can then start on any node, with an empty volume. No data is deleted. For a
bind mount, VOLUME is its path.

If the node has data that was left behind, the idle claims of existing services are
kept. Run the command again to release those too.`,
		Example: "  swarmctl volume release shop_db --node host-1",
		RunE: func(c *cobra.Command, args []string) error {
			client, err := claimsClient(a.Conn)
			if err != nil {
				return err
			}
			request.Volume = args[0]
			r, err := client.ReleaseClaims(c.Context(), request)
			if err != nil {
				return err
			}
			return printReleased(a.Console, r.Released)
		},
	}
	c.Flags().StringVar(&request.Node, "node", "", "Hostname or ID of the `NODE`, if several nodes have unused claims")
	return c
}

func printReleased(c *output.Console, released []*skep.VolumeClaim) error {
	if c.Format == "json" {
		return output.WriteJSONArray(c.Out, released)
	}
	for _, claim := range released {
		line := fmt.Sprintf("Released the claim of %s to %s on node %s (%s).",
			claims.SlotName(claim), claims.DataName(claim.Volume), claim.Hostname, claims.Use(claim))
		fmt.Fprintln(c.Out, escape.Line(line))
	}
	fmt.Fprintln(c.Out, "No data was deleted.")
	return nil
}

func printClaims(c *output.Console, listed []*skep.VolumeClaim) error {
	if c.Format == "json" {
		return output.WriteJSONArray(c.Out, listed)
	}
	return output.PrintTable(c, listed, []output.Column[*skep.VolumeClaim]{
		{Title: "VOLUME", Value: (*skep.VolumeClaim).GetVolume},
		{Title: "TASK", Value: claims.SlotName},
		{Title: "NODE", Value: (*skep.VolumeClaim).GetHostname},
		{Title: "STATE", Value: claims.Use},
		{Title: "SINCE", Value: func(v *skep.VolumeClaim) string { return output.Age(time.Now(), v.Since) }},
		{Title: "CHECK", Value: func(v *skep.VolumeClaim) string {
			if st := claims.StateOf(v); st == claims.Lost || !st.Left() {
				return st.String()
			}
			return ""
		}},
	})
}

// WarnOfEviction prints what a drain or a removal is about to do to local data and single replicas.
func WarnOfEviction(ctx context.Context, a *command.App, request *skep.PreviewEvictionRequest) error {
	client, err := claimsClient(a.Conn)
	if err != nil {
		return err
	}
	r, err := client.PreviewEviction(ctx, request)
	if status.Code(err) == codes.NotFound {
		return nil // the command itself reports a missing node
	}
	a.Warn(r.GetWarnings()...)
	return err
}
