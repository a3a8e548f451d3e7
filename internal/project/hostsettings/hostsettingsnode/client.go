package hostsettingsnode

import (
	"context"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
)

// startClient starts a container in the network of its owner unless it has started before, and says how far it is.
func startClient(ctx context.Context, docker *client.Client, r *skep.ClientStart) (*skep.NodeHostReply, error) {
	c, err := inspect(ctx, docker, r.Name)
	if err != nil {
		return nil, err
	}
	if c.State.Status == container.StateCreated {
		owner, err := docker.ContainerInspect(ctx, r.NetworkOf, client.ContainerInspectOptions{})
		if err != nil || !mayJoin(owner.Container.State, r.AfterHealthy) {
			return &skep.NodeHostReply{Client: skep.NodeHostReply_WAITING}, ignoreNotFound(err)
		}
		_, err = docker.ContainerStart(ctx, c.ID, client.ContainerStartOptions{})
		if errdefs.IsInvalidArgument(err) || errdefs.IsInternal(err) || errdefs.IsNotFound(err) || errdefs.IsPermissionDenied(err) {
			return nil, refusal{err}
		}
		if err != nil {
			return nil, err
		}
		if c, err = inspect(ctx, docker, c.ID); err != nil {
			return nil, err
		}
	}
	reply := &skep.NodeHostReply{ContainerId: c.ID, ExitCode: int32(c.State.ExitCode)}
	switch {
	case !c.State.Running && c.State.ExitCode != 0:
		reply.Client = skep.NodeHostReply_EXITED
	case !c.State.Running, c.State.Health == nil, c.State.Health.Status == container.Healthy:
		reply.Client = skep.NodeHostReply_STARTED
	case c.State.Health.Status == container.Unhealthy:
		reply.Client = skep.NodeHostReply_UNHEALTHY
		_, err = docker.ContainerStop(ctx, c.ID, client.ContainerStopOptions{})
	default:
		reply.Client = skep.NodeHostReply_STARTING
	}
	return reply, err
}

func inspect(ctx context.Context, docker *client.Client, name string) (container.InspectResponse, error) {
	r, err := docker.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return r.Container, errGone
	}
	return r.Container, err
}

// mayJoin reports whether a client may start in the network of an owner.
func mayJoin(owner *container.State, afterHealthy bool) bool {
	if !afterHealthy || owner.Health == nil {
		return owner.Running
	}
	// An owner has raised retries, so its status stays healthy for minutes while its tunnel is down.
	return owner.Running && owner.Health.Status == container.Healthy && owner.Health.FailingStreak == 0
}
