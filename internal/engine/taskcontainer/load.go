package taskcontainer

import (
	"context"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// InspectTask describes the container of a task, even if it has exited.
func (f *Finder) InspectTask(ctx context.Context, taskID string) (container.InspectResponse, error) {
	c, err := Find(ctx, f.Engine, taskID, client.ContainerListOptions{All: true, Filters: client.Filters{}})
	if err != nil {
		return container.InspectResponse{}, err
	}
	r, err := c.Docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	return r.Container, err
}

// Listening returns the addresses of a running container's listening TCP sockets.
func (*Finder) Listening(c container.InspectResponse) ([]string, error) {
	pid, err := LocalPID(c.ID, c.State.Pid)
	if err != nil {
		return nil, err
	}
	return ListeningOf(pid)
}
