package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/sys/escape"
)

func (c *connection) claims() (skep.VolumeClaimsClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewVolumeClaimsClient(retryingConn{conn, c.notices}), nil
}

func newVolumeClaimsCommand(a *app) *cobra.Command {
	return &cobra.Command{
		Use: "claims", Short: "List the nodes that hold the local data of services", Args: arguments(0, 0),
		Long: `List the claims, which record the node that has each replica's local volumes.

STATE is "in use" while a task uses the volume, "idle" until the replica runs again,
or "left behind" if the replica started on another node without the data. CHECK
shows whether the node has confirmed that it still has the volume.`,
		Example: "  swarmctl volume claims",
		RunE: func(c *cobra.Command, _ []string) error {
			client, err := a.conn.claims()
			if err != nil {
				return err
			}
			r, err := client.ListClaims(c.Context(), &skep.ListClaimsRequest{})
			if err != nil {
				return err
			}
			return a.printClaims(r.Claims)
		},
	}
}

func newVolumeReleaseCommand(a *app) *cobra.Command {
	request := &skep.ReleaseClaimsRequest{}
	c := &cobra.Command{
		Use: "release VOLUME", Short: "Forget that a node holds a local volume", Args: arguments(1, 1),
		Long: `Release the unused claims to a volume on one node. A task that is waiting for that
node can then start on any node, with an empty volume. No data is deleted. For a
bind mount, VOLUME is its path.

If the node has data that was left behind, the idle claims of existing services are
kept. Run the command again to release those too.`,
		Example: "  swarmctl volume release shop_db --node host-1",
		RunE: func(c *cobra.Command, args []string) error {
			client, err := a.conn.claims()
			if err != nil {
				return err
			}
			request.Volume = args[0]
			r, err := client.ReleaseClaims(c.Context(), request)
			if err != nil {
				return err
			}
			return a.printReleased(r.Released)
		},
	}
	c.Flags().StringVar(&request.Node, "node", "", "Hostname or ID of the `NODE`, if several nodes have unused claims")
	return c
}

func (c *console) printReleased(released []*skep.VolumeClaim) error {
	if c.format == "json" {
		return writeJSONArray(c.Out, released)
	}
	for _, claim := range released {
		line := fmt.Sprintf("Released the claim of %s to %s on node %s (%s).",
			claims.SlotName(claim), claims.DataName(claim.Volume), claim.Hostname, claims.Use(claim))
		fmt.Fprintln(c.Out, escape.Line(line))
	}
	fmt.Fprintln(c.Out, "No data was deleted.")
	return nil
}

func (c *console) printClaims(listed []*skep.VolumeClaim) error {
	if c.format == "json" {
		return writeJSONArray(c.Out, listed)
	}
	return rows(c, listed, []column[*skep.VolumeClaim]{
		{"VOLUME", (*skep.VolumeClaim).GetVolume},
		{"TASK", claims.SlotName},
		{"NODE", (*skep.VolumeClaim).GetHostname},
		{"STATE", claims.Use},
		{"SINCE", func(v *skep.VolumeClaim) string { return age(time.Now(), v.Since) }},
		{"CHECK", func(v *skep.VolumeClaim) string {
			if st := claims.StateOf(v); st == claims.Lost || !st.Left() {
				return st.String()
			}
			return ""
		}},
	})
}

// warnOfEviction prints what a drain or a removal is about to do to local data and single replicas.
func (a *app) warnOfEviction(ctx context.Context, request *skep.PreviewEvictionRequest) error {
	client, err := a.conn.claims()
	if err != nil {
		return err
	}
	r, err := client.PreviewEviction(ctx, request)
	if status.Code(err) == codes.NotFound {
		return nil // the command itself reports a missing node
	}
	a.warn(r.GetWarnings()...)
	return err
}
