package fencingnode

import (
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"skep/internal/engine/localengine"
)

// followRetry is the time between two attempts to receive the events of an engine.
const followRetry = time.Second

// taskEvents knows which containers of tasks an engine was asked to stop. Neither a task's status nor its container
// shows that. The zero value is ready for use.
type taskEvents struct {
	mu     sync.Mutex
	exits  map[string]firstExit // by task ID
	causes map[string]stopCause // likewise
	// starts has the tasks whose containers have started since takeStarts. It is nil if events may be missing.
	starts map[string]bool
	// version is replaced, and changed is closed, at each event. Both are made when they are first needed.
	version string
	changed chan struct{}
}

// firstExit is how the first run of a container ended, and what followed.
type firstExit struct {
	// stopped is set if the engine was asked to stop it. That event may come before or after the one for the exit.
	stopped      bool
	startedAgain bool
}

func (t *taskEvents) run(ctx context.Context, e *localengine.Engine, log *slog.Logger) {
	for {
		err := t.follow(ctx, e)
		log.DebugContext(ctx, "stopped following the events of the engine's tasks", slog.Any("error", err))
		// An engine that shuts down stops all containers. One that has kept running repeats its latest events.
		t.change(func() { t.exits, t.causes, t.starts = nil, nil, nil })
		select {
		case <-ctx.Done():
			return
		case <-time.After(followRetry):
		}
	}
}

// follow records the events until the engine ends the stream.
func (t *taskEvents) follow(ctx context.Context, e *localengine.Engine) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filters := client.Filters{}.Add("type", "container").Add("event", "start", "kill", "die", "stop", "destroy", string(events.ActionHealthStatusUnhealthy))
	began := time.Now()
	const allThatAreKept = "1"
	stream := e.Docker(ctx).Events(ctx, client.EventsListOptions{Since: allThatAreKept, Filters: filters})
	for {
		select {
		case err := <-stream.Err:
			return err
		case event := <-stream.Messages:
			if localengine.IsTaskEvent(event) {
				t.change(func() { t.recordEvent(event, began) })
			}
		}
	}
}

// recordEvent requires the lock. began is when swarmd began to follow the events.
func (t *taskEvents) recordEvent(event events.Message, began time.Time) {
	taskID := event.Actor.Attributes[localengine.TaskIDLabel]
	t.recordCause(taskID, event.Action, event.TimeNano >= began.UnixNano())
	switch event.Action {
	case events.ActionStart, events.ActionDie, events.ActionStop, events.ActionDestroy:
		t.record(taskID, event.Action)
	case events.ActionKill:
		if asksToExit(event.Actor.Attributes["signal"]) {
			t.record(taskID, events.ActionStop)
		}
	default:
	}
}

// asksToExit reports whether a signal is one at which programs shut down, often with status 0. Others reload a program,
// or end it as a crash does.
func asksToExit(signal string) bool {
	switch syscall.Signal(signalNumber(signal)) {
	case syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM:
		return true
	default:
		return false
	}
}

// record requires the lock.
func (t *taskEvents) record(taskID string, action events.Action) {
	exit, hasExited := t.exits[taskID]
	switch action {
	case events.ActionDestroy:
		delete(t.exits, taskID)
		return
	case events.ActionStart:
		if t.starts != nil {
			t.starts[taskID] = true
		}
		if !hasExited {
			return
		}
		exit.startedAgain = true
	case events.ActionStop:
		if !exit.startedAgain {
			exit.stopped = true
		}
	}
	if t.exits == nil {
		t.exits = map[string]firstExit{}
	}
	t.exits[taskID] = exit
}

// change runs edit with the lock, and ends the waits.
func (t *taskEvents) change(edit func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	edit()
	if t.changed != nil {
		close(t.changed)
	}
	t.version, t.changed = "", nil
}

// current returns the version, and a copy of the exits.
func (t *taskEvents) current() (version string, exits map[string]firstExit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.changed == nil {
		t.version, t.changed = rand.Text(), make(chan struct{})
	}
	return t.version, maps.Clone(t.exits)
}

// takeStarts returns the IDs of the tasks whose containers have started since its last call, if those are known.
func (t *taskEvents) takeStarts() (starts map[string]bool, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	starts, t.starts = t.starts, map[string]bool{}
	return starts, starts != nil
}

// await returns once version is outdated, or after limit.
func (t *taskEvents) await(ctx context.Context, version string, limit time.Duration) {
	t.mu.Lock()
	isCurrent, changed := t.changed != nil && version == t.version, t.changed
	t.mu.Unlock()
	if !isCurrent {
		return
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-time.After(limit):
	}
}
