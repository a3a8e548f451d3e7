package engineevents

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"skep/internal/data/inventory/composehistory"
	"skep/internal/data/inventory/imagehistory"
	"skep/internal/engine/localengine"
	"skep/internal/engine/olderengine/olderenginenode"
	"skep/internal/engine/taskcontainer"
	"skep/internal/images/keepertags"
	"skep/internal/machine/diskspace/diskspacenode"
	"skep/internal/state"
	"skep/internal/sys/backoff"
)

// Follower passes an engine's events on. All fields are required.
type Follower struct {
	Engine   *localengine.Engine
	Listings *localengine.ListingCache
	Kills    *taskcontainer.MemoryKills
	Disk     *diskspacenode.Disk
	Tags     *keepertags.Tagger
	Compose  *composehistory.Recorder
	Images   *imagehistory.Recorder
	Log      *slog.Logger
}

// Run follows the engine's events until ctx is done. It records the images of tasks, which neither the engine nor the
// managers remember once a task is deleted, and the kills for memory. It also ends the reuse of a listing,
// maintains the keeper tags, and completes the work of an older agent.
func (f *Follower) Run(ctx context.Context) {
	var tagging sync.WaitGroup
	defer tagging.Wait()
	tagging.Go(func() { f.Tags.Run(ctx) })
	retry := backoff.Backoff{Initial: time.Second, Max: time.Minute}
	for {
		err := f.followEvents(ctx)
		f.Log.DebugContext(ctx, "stopped following the engine's events", slog.Any("error", err))
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

func (f *Follower) followEvents(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filters := client.Filters{}.Add("type", "container", "image", "volume", "network").
		Add("event", "create", "start", "die", "destroy", "pause", "unpause", "rename", "oom", "delete", "pull", "load", "tag", "untag")
	// The engine repeats its latest events, with the kills that happened while swarmd did not follow it.
	began := time.Now()
	since := strconv.FormatInt(began.Add(-state.KillMemory).Unix(), 10)
	stream := f.Engine.Docker(ctx).Events(ctx, client.EventsListOptions{Since: since, Filters: filters})
	containerdStore, err := f.Disk.SyncImages(ctx)
	if err != nil {
		return err
	}
	f.logFailure(ctx, olderenginenode.CatchUp(ctx, f.Engine))
	f.Tags.Outdate()
	f.Listings.Follow(true)
	defer f.Listings.Follow(false)
	for {
		select {
		case err := <-stream.Err:
			return err
		case event := <-stream.Messages:
			f.Listings.Outdate()
			f.Kills.Record(event)
			f.Compose.RecordTaskStart(ctx, event)
			if event.Type == events.ImageEventType {
				f.Tags.Outdate()
			}
			isNew := event.TimeNano >= began.UnixNano()
			if isNew {
				f.logFailure(ctx, olderenginenode.Follow(ctx, f.Engine, event))
				f.Disk.RecordImage(ctx, event, containerdStore)
				f.Images.RecordStart(ctx, event, containerdStore)
			}
		}
	}
}

func (f *Follower) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		f.Log.WarnContext(ctx, "failed to complete the work of the engine's agent", slog.Any("error", err))
	}
}
