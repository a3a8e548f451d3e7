package datacmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/cli/command"
	"skep/cli/output"
	"skep/internal/sys/escape"
)

// localVolume is listed under its name, because it has no ID.
type localVolume struct{ *skep.LocalVolume }

func (v localVolume) GetId() string { return v.Name }

func (v localVolume) stateText() string {
	if v.Verified {
		return v.State
	}
	return v.State + " (unverified)"
}

func localVolumesClient(c *command.Connection) (skep.LocalVolumesClient, error) {
	conn, err := c.Dial()
	if err != nil {
		return nil, err
	}
	return skep.NewLocalVolumesClient(command.RetryingConn{ClientConnInterface: conn, Notices: c.Notices}), nil
}

// fetchLocalVolumes prints the manager's warnings, and returns the volumes. Unless they are required, it returns
// none if the user may not see them.
func fetchLocalVolumes(ctx context.Context, a *command.App, sizes, required bool) ([]localVolume, error) {
	client, err := localVolumesClient(a.Conn)
	if err != nil {
		return nil, err
	}
	if !required && hasDeployRole(ctx, a) { // the refusal would be audited
		return nil, nil
	}
	r, err := client.ListLocalVolumes(ctx, &skep.ListLocalVolumesRequest{Sizes: sizes})
	if !required && status.Code(err) == codes.PermissionDenied {
		return nil, nil
	}
	a.Warn(r.GetWarnings()...)
	var volumes []localVolume
	for _, v := range r.GetVolumes() {
		volumes = append(volumes, localVolume{v})
	}
	return volumes, err
}

// hasDeployRole reports whether the caller has that role. It returns false if the manager does not tell.
func hasDeployRole(ctx context.Context, a *command.App) bool {
	conn, err := a.Conn.Dial()
	if err != nil {
		return false
	}
	user, _ := skep.NewUsersClient(command.RetryingConn{ClientConnInterface: conn, Notices: a.Conn.Notices}).WhoAmI(ctx, &skep.WhoAmIRequest{})
	return user.GetRights().GetRole() == skep.Rights_DEPLOY
}

// localVolumeListing supports the filters of cluster volumes, so that one command line serves both tables.
func localVolumeListing(sizes bool) output.Listing[localVolume] {
	name, none := localVolume.GetId, func(localVolume) map[string]string { return nil }
	l := output.Listing[localVolume]{
		Labels: none,
		Filters: output.Filters[localVolume]{
			"name":   output.ByText(name, strings.Contains),
			"driver": output.ByValue(func(localVolume) string { return "local" }),
			"group":  output.ByValue(func(localVolume) string { return "" }),
		},
		Columns: []output.Column[localVolume]{
			{Title: "NAME", Value: name},
			{Title: "NODE", Value: func(v localVolume) string { return v.Hostname }},
			{Title: "USERS", Value: func(v localVolume) string { return strings.Join(v.Users, ", ") }},
			{Title: "STATE", Value: localVolume.stateText},
		},
	}
	l.Filters = output.CommonFilters(name, none, l.Filters)
	if sizes {
		l.Columns = append(l.Columns, output.Column[localVolume]{Title: "SIZE", Value: func(v localVolume) string {
			if v.SizeBytes == nil {
				return "unknown"
			}
			return output.BytesText(int64(v.GetSizeBytes()))
		}})
	}
	return l
}

// printVolumeTables prints the cluster volumes with printCluster, and the local ones below. It leaves out an
// empty table if the other one has rows.
func printVolumeTables(
	ctx context.Context, a *command.App, o output.ListOptions, sizes, haveCluster bool, printCluster func() error,
) error {
	l := localVolumeListing(sizes)
	local, err := fetchLocalVolumes(ctx, a, sizes, sizes)
	if err == nil {
		local, err = l.Filters.Apply(o.Filters, slices.Clip(local))
	}
	if err != nil {
		return err
	}
	if len(local) == 0 {
		return printCluster()
	}
	if haveCluster {
		if err := printCluster(); err != nil {
			return err
		}
		fmt.Fprintln(a.Out)
	}
	return output.PrintTable(a.Console, local, l.Columns)
}

func newVolumeConfirmCommand(a *command.App) *cobra.Command {
	request := &skep.ConfirmClaimsRequest{}
	c := &cobra.Command{
		Use: "confirm VOLUME", Short: "Accept a local volume as the current copy of its data", Args: command.Arguments(1, 1),
		Long: `Accept a node's volume as the current data, so that waiting tasks can start.

Use this after you have restored a volume by hand. Also use it for a node without
swarmd, which cannot confirm its volumes after it rejoins or the swarm is restored.
For a bind mount, VOLUME is its path.

A task also waits while the disk with one of its folders is not mounted. If that disk
is gone for good, confirm the folder, and the task starts with what the folder has now.`,
		Example: "  swarmctl volume confirm shop_db --node host-1",
		RunE: func(c *cobra.Command, args []string) error {
			client, err := localVolumesClient(a.Conn)
			if err != nil {
				return err
			}
			request.Volume = args[0]
			r, err := client.ConfirmClaims(c.Context(), request)
			if err != nil {
				return err
			}
			if folder := r.GetAccepted(); folder != nil && a.Format != "json" {
				fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Accepted folder %s on node %s as it is, without the disk at %s.",
					folder.Path, r.AcceptedOn, folder.MountPoint)))
				if len(r.Confirmed) == 0 {
					return nil
				}
			}
			return printClaims(a.Console, r.Confirmed)
		},
	}
	c.Flags().StringVar(&request.Node, "node", "", "Hostname or ID of the `NODE`, if several nodes have the volume")
	return c
}
