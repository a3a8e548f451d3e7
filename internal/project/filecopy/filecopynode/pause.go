package filecopynode

import (
	"context"
	"slices"
	"time"

	"skep/model"
)

// pauseCheckInterval is how long a copy can delay a backup's pause, or its end.
const pauseCheckInterval = 200 * time.Millisecond

// unlessPaused runs transfer, and ends it when a backup pauses the container. The engine locks a container during a copy, and
// can neither pause nor resume it meanwhile.
func (c *Copier) unlessPaused(ctx context.Context, containerID string, transfer func(context.Context) error) error {
	isPaused := func() bool { return slices.Contains(c.PausedByBackup(), containerID) }
	if isPaused() {
		return model.Errorf(model.Precondition, "a backup has paused the container: copy when the backup has ended")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for ticks := time.Tick(pauseCheckInterval); !isPaused(); {
			select {
			case <-ticks:
			case <-ctx.Done():
				return
			}
		}
		cancel(model.Errorf(model.Precondition, "the copy is incomplete, because a backup pauses the container: copy again when the backup has ended"))
	}()
	err := transfer(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
