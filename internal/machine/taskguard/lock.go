package taskguard

import (
	"context"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// Lock keeps a stopped container from starting. It does nothing to one that uses the network of another container,
// which cannot be locked.
func Lock(ctx context.Context, docker *client.Client, c *container.InspectResponse) error {
	if isLocked(c) || c.HostConfig.NetworkMode.IsContainer() {
		return nil
	}
	_, err := docker.NetworkConnect(ctx, lockNetwork, client.NetworkConnectOptions{Container: c.ID})
	return err
}
