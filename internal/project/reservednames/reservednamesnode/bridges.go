package reservednamesnode

import (
	"context"
	"errors"
	"fmt"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/state"
)

const bridgeDriver = "bridge"

// overlaysOf returns the project of each overlay, by name.
func overlaysOf(reservations []*skep.NameReservation) map[string]string {
	overlays := map[string]string{}
	for _, r := range reservations {
		for _, name := range r.GetOverlays() {
			overlays[name] = r.GetProject()
		}
	}
	return overlays
}

// removeStrayBridges removes the bridges that Compose has created in place of a project's overlays, unless a container runs
// on them. Docker 29 would take such a bridge for the overlay, and start no task on it.
func removeStrayBridges(ctx context.Context, docker *client.Client, overlays map[string]string) error {
	if len(overlays) == 0 {
		return nil
	}
	filters := client.Filters{}.Add("driver", bridgeDriver).Add("label", state.ComposeProjectLabel)
	found, err := docker.NetworkList(ctx, client.NetworkListOptions{Filters: filters})
	if err != nil {
		return fmt.Errorf("list the bridges of Compose: %w", err)
	}
	var failures []error
	for _, n := range found.Items {
		if project, isOverlay := overlays[n.Name]; !isOverlay || project != n.Labels[state.ComposeProjectLabel] {
			continue
		}
		_, err := docker.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
		isInUse := errdefs.IsPermissionDenied(err) || errdefs.IsConflict(err)
		if err != nil && !isInUse && !errdefs.IsNotFound(err) {
			failures = append(failures, fmt.Errorf("remove the bridge %s: %w", n.Name, err))
		}
	}
	return errors.Join(failures...)
}
