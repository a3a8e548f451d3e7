package keptfilesnode

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/engine/localengine"
)

// Revealer undoes [HideContainers] on one engine.
type Revealer struct {
	docker func(context.Context) *client.Client
	// revealed has the IDs of the containers that it has renamed. An agent that has just started does not remove one
	// whose task is deleted before the agent has got that task again.
	revealed sync.Map
}

// NewRevealer returns a Revealer. docker returns a client for one operation.
func NewRevealer(docker func(context.Context) *client.Client) *Revealer {
	return &Revealer{docker: docker}
}

// Reveal gives the hidden containers their names back, and removes those whose task is gone.
func (r *Revealer) Reveal(ctx context.Context, request *skep.NodeRevealContainers) error {
	docker := r.docker(ctx)
	return forEachTask(ctx, docker, func(c container.Summary) error {
		name, hidden := strings.CutPrefix(localengine.NameOf(c), prefix)
		_, wasHidden := r.revealed.Load(c.ID)
		hasTask := slices.Contains(request.GetTaskIds(), c.Labels[localengine.TaskIDLabel])
		if !hasTask && (hidden || wasHidden) {
			return r.remove(ctx, docker, c)
		}
		if !hidden {
			return nil
		}
		r.revealed.Store(c.ID, true)
		err := rename(ctx, docker, c.ID, name)
		if err != nil && isTaken(ctx, docker, name, c) { // the agent was still preparing the task, and has begun again
			return r.remove(ctx, docker, c)
		}
		return err
	})
}

// isTaken reports whether another container has the name of c, which has never run.
func isTaken(ctx context.Context, docker *client.Client, name string, c container.Summary) bool {
	if c.State != container.StateCreated {
		return false
	}
	other, err := docker.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	return err == nil && other.Container.ID != c.ID
}

// remove removes c as the agent would, unless it runs or the agent is removing it.
func (r *Revealer) remove(ctx context.Context, docker *client.Client, c container.Summary) error {
	_, err := docker.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{RemoveVolumes: true})
	if err != nil && !errdefs.IsConflict(err) {
		return err
	}
	r.revealed.Delete(c.ID)
	return nil
}
