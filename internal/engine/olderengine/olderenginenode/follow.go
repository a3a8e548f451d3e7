package olderenginenode

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
	"skep/internal/engine/olderengine"
	"skep/internal/sys/oomscore"
)

// Follow does what one of the engine's events calls for.
func Follow(ctx context.Context, engine *localengine.Engine, event events.Message) error {
	if !localengine.IsTaskEvent(event) {
		return nil
	}
	labels := event.Actor.Attributes
	if event.Action == events.ActionStart {
		return setScore(event.Actor.ID, labels)
	}
	if event.Action == events.ActionDestroy && labels[olderengine.TmpfsLabel] != "" {
		return removeTmpfsVolumes(ctx, engine.Docker(ctx))
	}
	return nil
}

// CatchUp does the same for the events that swarmd has missed.
func CatchUp(ctx context.Context, engine *localengine.Engine) error {
	docker := engine.Docker(ctx)
	running, err := docker.ContainerList(ctx, client.ContainerListOptions{Filters: client.Filters{}.Add("label", olderengine.OOMScoreLabel)})
	if err != nil {
		return fmt.Errorf("list the containers: %w", err)
	}
	var errs []error
	for _, c := range running.Items {
		if localengine.IsTask(c.Labels, c.Names...) {
			errs = append(errs, setScore(c.ID, c.Labels))
		}
	}
	return errors.Join(append(errs, removeTmpfsVolumes(ctx, docker))...)
}

func setScore(containerID string, labels map[string]string) error {
	score := olderengine.ParseOOMScore(labels[olderengine.OOMScoreLabel], labels[localengine.TaskIDLabel])
	if score == 0 {
		return nil
	}
	if err := oomscore.SetForContainer(containerID, score); err != nil {
		return fmt.Errorf("set oom_score_adj for task %s: %w", labels[localengine.TaskIDLabel], err)
	}
	return nil
}

// removeTmpfsVolumes removes those that no container has. If the agent has only just created one, the engine creates it
// again with the container.
func removeTmpfsVolumes(ctx context.Context, docker *client.Client) error {
	filters := client.Filters{}.Add("name", olderengine.TmpfsVolumePrefix).Add("dangling", "true")
	unused, err := docker.VolumeList(ctx, client.VolumeListOptions{Filters: filters})
	if err != nil {
		return fmt.Errorf("list the volumes: %w", err)
	}
	var errs []error
	for _, v := range unused.Items {
		if !strings.HasPrefix(v.Name, olderengine.TmpfsVolumePrefix) || v.Options["type"] != "tmpfs" {
			continue
		}
		_, err := docker.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{})
		if !errdefs.IsNotFound(err) && !errdefs.IsConflict(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
