package fencingnode

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

const containersCanBeLocked localengine.Assumption = "swarmd cannot lock the container of a replaced task, " +
	"so 'docker start' can run a second writer on its data until swarmd notices"

// Lock keeps a stopped container from starting. It does nothing to one that uses the network of another container,
// which cannot be locked.
func Lock(ctx context.Context, docker *client.Client, c *container.InspectResponse) error {
	if isLocked(c) || c.HostConfig.NetworkMode.IsContainer() {
		return nil
	}
	_, err := docker.NetworkConnect(ctx, lockNetwork, client.NetworkConnectOptions{Container: c.ID})
	return err
}

// refusesLock reports whether the error of [Lock] is the engine's refusal of the request itself. The request also fails
// if the container has been removed or started meanwhile.
func refusesLock(ctx context.Context, docker *client.Client, containerID string, err error) bool {
	if !errdefs.IsNotFound(err) && !errdefs.IsInvalidArgument(err) {
		return false
	}
	r, err := docker.ContainerInspect(ctx, containerID, client.ContainerInspectOptions{})
	return err == nil && r.Container.State != nil && r.Container.State.Status == container.StateExited
}
