package localengine

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"skep/internal/state"
	"skep/internal/sys/backoff"
)

// Run follows the engine's events until ctx is done. It records the images of tasks, which neither the engine nor the
// managers remember once a task is deleted, and the kills for memory. It also ends the reuse of a listing, and
// maintains the keeper tags.
func (d *Disk) Run(ctx context.Context) {
	var tagging sync.WaitGroup
	defer tagging.Wait()
	tagging.Go(func() { d.maintainKeeperTags(ctx) })
	retry := backoff.Backoff{Initial: time.Second, Max: time.Minute}
	for {
		err := d.followEvents(ctx)
		d.Log.DebugContext(ctx, "stopped following the engine's events", slog.Any("error", err))
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

func (d *Disk) followEvents(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filters := client.Filters{}.Add("type", "container", "image", "volume", "network").
		Add("event", "create", "start", "die", "destroy", "pause", "unpause", "rename", "oom", "delete", "pull", "load", "tag", "untag")
	// The engine repeats its latest events, with the kills that happened while swarmd did not follow it.
	began := time.Now()
	since := strconv.FormatInt(began.Add(-state.KillMemory).Unix(), 10)
	stream := d.Engine.client.Current(ctx).Events(ctx, client.EventsListOptions{Since: since, Filters: filters})
	stock, err := d.takeStock(ctx)
	if err != nil {
		return err
	}
	d.pinned.outdate()
	d.listings.follow(true)
	defer d.listings.follow(false)
	for {
		select {
		case err := <-stream.Err:
			return err
		case event := <-stream.Messages:
			d.listings.outdate()
			d.Engine.kills.record(event)
			d.recordTaskStart(ctx, event)
			if event.Type == events.ImageEventType {
				d.pinned.outdate()
			}
			if isNew := event.TimeNano >= began.UnixNano(); isNew {
				d.recordImage(ctx, event, stock.containerdStore)
				d.recordStart(ctx, event, stock.containerdStore)
			}
		}
	}
}

// isTaskEvent reports whether event is about the container of a task.
func isTaskEvent(event events.Message) bool {
	return event.Type == events.ContainerEventType && IsTask(event.Actor.Attributes, event.Actor.Attributes["name"])
}
