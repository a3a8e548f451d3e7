package diskspacenode

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

// TaskImages maps the ID of an image to the time at which a task first used it on this node.
type TaskImages map[string]time.Time

// RecordImage notes the image of a new task, and forgets one that was deleted.
func (d *Disk) RecordImage(ctx context.Context, event events.Message, containerdStore bool) {
	switch id := event.Actor.ID; {
	case event.Type == events.ImageEventType && event.Action == events.ActionDelete:
		d.edit(ctx, func(used TaskImages) { delete(used, id) })
	case localengine.IsTaskEvent(event) && event.Action == events.ActionCreate:
		r, err := d.Engine.Docker(ctx).ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		if err == nil && (!containerdStore || len(d.Engine.PullSources(ctx, r.Container.Image)) > 0) {
			d.edit(ctx, func(used TaskImages) { used.add(r.Container.Image, time.Now()) })
		}
	}
}

func (t TaskImages) add(id string, at time.Time) {
	if _, known := t[id]; !known {
		t[id] = at.UTC().Truncate(time.Second)
	}
}

// edit changes the record and returns it. A failure is only logged: a prune must work on a full disk,
// and an image that is missing from the record is merely kept.
func (d *Disk) edit(ctx context.Context, change func(TaskImages)) (after TaskImages) {
	err := d.EditImages(func(used TaskImages) bool {
		before := maps.Clone(used)
		change(used)
		after = maps.Clone(used)
		return !maps.Equal(before, after)
	})
	if err != nil {
		d.Log.WarnContext(ctx, "failed to record the images of tasks", slog.Any("error", err))
	}
	return after
}

// stock is what an engine holds.
type stock struct {
	images          []image.Summary
	containers      []container.Summary
	used            TaskImages
	containerdStore bool
	// pullSources holds the results of lookUpSources by image ID.
	pullSources map[string][]string
}

// lookUpSources asks the containerd image store, once, where an image came from.
func (s stock) lookUpSources(ctx context.Context, engine *localengine.Engine, id string) {
	if _, known := s.pullSources[id]; s.containerdStore && !known {
		s.pullSources[id] = engine.PullSources(ctx, id)
	}
}

// SyncImages brings the record up to date with the engine, and reports whether that uses the containerd image store.
func (d *Disk) SyncImages(ctx context.Context) (containerdStore bool, _ error) {
	s, err := d.takeStock(ctx)
	return s.containerdStore, err
}

// takeStock lists the engine's images and containers, and brings the record up to date with them.
func (d *Disk) takeStock(ctx context.Context) (stock, error) {
	began := time.Now().Truncate(time.Second)
	info, err := d.Engine.Info(ctx)
	if err != nil {
		return stock{}, err
	}
	docker := d.Engine.Docker(ctx)
	images, err := docker.ImageList(ctx, client.ImageListOptions{All: true})
	if err != nil {
		return stock{}, err
	}
	containers, err := docker.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return stock{}, err
	}
	s := stock{
		images: images.Items, containers: containers.Items,
		containerdStore: localengine.UsesContainerdStore(info), pullSources: map[string][]string{},
	}
	// Local builds stay out of the record, because release 0.3.0 would remove them after a downgrade.
	var tasks []container.Summary
	for _, c := range s.containers {
		if !localengine.IsTask(c.Labels, c.Names...) {
			continue
		}
		s.lookUpSources(ctx, d.Engine, c.ImageID)
		if !s.containerdStore || len(s.pullSources[c.ImageID]) > 0 {
			tasks = append(tasks, c)
		}
	}
	s.used = d.edit(ctx, func(used TaskImages) {
		maps.DeleteFunc(used, func(id string, at time.Time) bool {
			return at.Before(began) && !slices.ContainsFunc(s.images, func(i image.Summary) bool { return i.ID == id })
		})
		for _, c := range tasks {
			used.add(c.ImageID, time.Unix(c.Created, 0))
		}
	})
	return s, nil
}
