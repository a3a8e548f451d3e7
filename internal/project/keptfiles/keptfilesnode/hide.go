package keptfilesnode

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"skep/internal/engine/localengine"
)

const (
	// prefix begins the name of no task, because the name of a service has no dot.
	prefix = "skep.hidden."
	// maxParallelRenames bounds the requests to the engine, which syncs a file for each.
	maxParallelRenames = 8
)

// IsHidden reports whether a container has a name under which the engine's agent does not find it.
func IsHidden(name string) bool { return strings.HasPrefix(strings.TrimPrefix(name, "/"), prefix) }

// HideContainers renames the containers of all tasks that do not run.
func HideContainers(ctx context.Context, docker *client.Client) error {
	if hideOnce(ctx, docker) == nil {
		return nil
	}
	return hideOnce(ctx, docker) // Docker 20.10 can fail to rename a container that has just exited
}

func hideOnce(ctx context.Context, docker *client.Client) error {
	return forEachTask(ctx, docker, func(c container.Summary) error {
		name := localengine.NameOf(c)
		if IsHidden(name) {
			return nil
		}
		if runs, err := stillRuns(ctx, docker, c); err != nil || runs {
			return err
		}
		return rename(ctx, docker, c.ID, prefix+name)
	})
}

// stillRuns does not trust a list that shows c running. The engine reports an exit to those who wait for it before it
// updates its list, but it answers an inspection only afterwards.
func stillRuns(ctx context.Context, docker *client.Client, c container.Summary) (bool, error) {
	if !localengine.MayWrite(c) {
		return false, nil
	}
	inspected, err := docker.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
	if err != nil {
		return false, err
	}
	return inspected.Container.State.Running, nil
}

// forEachTask calls f for the container of each task, in parallel. A failure does not keep it from the others.
func forEachTask(ctx context.Context, docker *client.Client, f func(container.Summary) error) error {
	list, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: client.Filters{}.Add("label", localengine.TaskIDLabel)})
	if err != nil {
		return fmt.Errorf("list the containers: %w", err)
	}
	failures := make([]error, len(list.Items))
	var group errgroup.Group
	group.SetLimit(maxParallelRenames)
	for i, c := range list.Items {
		isBeingRemoved := c.State == container.StateRemoving || c.State == container.StateDead
		if isBeingRemoved || !localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		group.Go(func() error {
			if err := f(c); err != nil && !errdefs.IsNotFound(err) {
				failures[i] = fmt.Errorf("container %s: %w", localengine.NameOf(c), err)
			}
			return nil
		})
	}
	_ = group.Wait() // the errors are in failures
	return errors.Join(failures...)
}

func rename(ctx context.Context, docker *client.Client, id, name string) error {
	_, err := docker.ContainerRename(ctx, id, client.ContainerRenameOptions{NewName: name})
	return err
}
