package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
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

func (c *connection) localVolumes() (skep.LocalVolumesClient, error) {
	conn, err := c.dial()
	if err != nil {
		return nil, err
	}
	return skep.NewLocalVolumesClient(retryingConn{conn, c.notices}), nil
}

// fetchLocalVolumes prints the manager's warnings, and returns the volumes. Unless they are required, it returns
// none if the user may not see them.
func (a *app) fetchLocalVolumes(ctx context.Context, sizes, required bool) ([]localVolume, error) {
	client, err := a.conn.localVolumes()
	if err != nil {
		return nil, err
	}
	if !required && a.hasDeployRole(ctx) { // the refusal would be audited
		return nil, nil
	}
	r, err := client.ListLocalVolumes(ctx, &skep.ListLocalVolumesRequest{Sizes: sizes})
	if !required && status.Code(err) == codes.PermissionDenied {
		return nil, nil
	}
	a.warn(r.GetWarnings()...)
	var volumes []localVolume
	for _, v := range r.GetVolumes() {
		volumes = append(volumes, localVolume{v})
	}
	return volumes, err
}

// hasDeployRole returns false if the manager does not tell.
func (a *app) hasDeployRole(ctx context.Context) bool {
	conn, err := a.conn.dial()
	if err != nil {
		return false
	}
	user, _ := skep.NewUsersClient(retryingConn{conn, a.conn.notices}).WhoAmI(ctx, &skep.WhoAmIRequest{})
	return user.GetRights().GetRole() == skep.Rights_DEPLOY
}

// localVolumeListing supports the filters of cluster volumes, so that one command line serves both tables.
func localVolumeListing(sizes bool) listing[localVolume] {
	name, none := localVolume.GetId, func(localVolume) map[string]string { return nil }
	l := listing[localVolume]{
		labels: none,
		filters: filters[localVolume]{
			"name":   byText(name, strings.Contains),
			"driver": byValue(func(localVolume) string { return "local" }),
			"group":  byValue(func(localVolume) string { return "" }),
		},
		columns: []column[localVolume]{
			{"NAME", name},
			{"NODE", func(v localVolume) string { return v.Hostname }},
			{"USERS", func(v localVolume) string { return strings.Join(v.Users, ", ") }},
			{"STATE", localVolume.stateText},
		},
	}
	l.filters = commonFilters(name, none, l.filters)
	if sizes {
		l.columns = append(l.columns, column[localVolume]{"SIZE", func(v localVolume) string {
			if v.SizeBytes == nil {
				return "unknown"
			}
			return bytesText(int64(v.GetSizeBytes()))
		}})
	}
	return l
}

// printVolumeTables prints the cluster volumes with printCluster, and the local ones below. It leaves out an
// empty table if the other one has rows.
func (a *app) printVolumeTables(
	ctx context.Context, o listOptions, sizes, haveCluster bool, printCluster func() error,
) error {
	l := localVolumeListing(sizes)
	local, err := a.fetchLocalVolumes(ctx, sizes, sizes)
	if err == nil {
		local, err = l.filters.apply(o.filters, slices.Clip(local))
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
	return rows(a.console, local, l.columns)
}

func newVolumeConfirmCommand(a *app) *cobra.Command {
	request := &skep.ConfirmClaimsRequest{}
	c := &cobra.Command{
		Use: "confirm VOLUME", Short: "Accept a local volume as the current copy of its data", Args: arguments(1, 1),
		Long: `Accept a node's volume as the current data, so that waiting tasks can start.

Use this after you have restored a volume by hand. Also use it for a node without
swarmd, which cannot confirm its volumes after it rejoins or the swarm is restored.
For a bind mount, VOLUME is its path.

A task also waits while the disk with one of its folders is not mounted. If that disk
is gone for good, confirm the folder, and the task starts with what the folder has now.`,
		Example: "  swarmctl volume confirm shop_db --node host-1",
		RunE: func(c *cobra.Command, args []string) error {
			client, err := a.conn.localVolumes()
			if err != nil {
				return err
			}
			request.Volume = args[0]
			r, err := client.ConfirmClaims(c.Context(), request)
			if err != nil {
				return err
			}
			if folder := r.GetAccepted(); folder != nil && a.format != "json" {
				fmt.Fprintln(a.Out, escape.Line(fmt.Sprintf("Accepted folder %s on node %s as it is, without the disk at %s.",
					folder.Path, r.AcceptedOn, folder.MountPoint)))
				if len(r.Confirmed) == 0 {
					return nil
				}
			}
			return a.printClaims(r.Confirmed)
		},
	}
	c.Flags().StringVar(&request.Node, "node", "", "Hostname or ID of the `NODE`, if several nodes have the volume")
	return c
}
