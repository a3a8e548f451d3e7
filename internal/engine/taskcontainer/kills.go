package taskcontainer

import (
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"

	"skep/internal/engine/localengine"
	"skep/internal/state"
)

// exitDelay is how long after a kill a container may exit because of it, as when a script passes the status on.
const exitDelay = time.Minute

// MemoryKills knows in which containers of tasks the kernel has killed a process for lack of memory. The zero value is
// ready for use.
type MemoryKills struct {
	latest sync.Map // the time, by container ID
}

// Record notes a kill in a task's container, and forgets it when the container is removed.
func (k *MemoryKills) Record(event events.Message) {
	switch {
	case !localengine.IsTaskEvent(event):
	case event.Action == events.ActionOOM:
		k.latest.Store(event.Actor.ID, time.Unix(0, event.TimeNano))
	case event.Action == events.ActionDestroy:
		k.latest.Delete(event.Actor.ID)
	}
}

func (k *MemoryKills) last(containerID string) (_ time.Time, known bool) {
	value, _ := k.latest.Load(containerID)
	at, known := value.(time.Time)
	return at, known
}

// Recent reports whether a container has lost a process within [state.KillMemory].
func (k *MemoryKills) Recent(containerID string) bool {
	at, known := k.last(containerID)
	return known && time.Since(at) < state.KillMemory
}

// Ended reports whether a container has exited because of a kill. An engine also flags one that lost a process long ago.
func (k *MemoryKills) Ended(c container.InspectResponse) bool {
	if c.State == nil {
		return false
	}
	at, known := k.last(c.ID)
	finished, err := time.Parse(time.RFC3339Nano, c.State.FinishedAt)
	if !known || err != nil {
		return c.State.OOMKilled
	}
	return finished.Sub(at) < exitDelay
}
