package fencingnode

import (
	"context"
	"slices"
	"time"

	"github.com/moby/moby/api/types/events"

	"skep/api/skep"
)

// stopEventDelay is how long the event for a stop may follow the exit, of which the leader can learn first.
const stopEventDelay = time.Second

// stopCause has what shows who has stopped a container.
type stopCause struct {
	// signalled is set by any signal, and stopEvent once the engine has completed a request to stop it.
	signalled, stopEvent bool
	// direct is set if this Guard has stopped it, and unhealthy if the agent has had a reason to.
	direct, unhealthy bool
	// unwitnessed is set if swarmd was not following the events at the time, as during a shutdown of the machine.
	unwitnessed bool
}

// byClient reports whether the container is known to have got 'docker stop' or 'docker restart'.
func (c stopCause) byClient() bool {
	if c.direct || c.unhealthy || c.unwitnessed {
		return false
	}
	return c.stopEvent
}

// recordCause requires the lock. witnessed is false for an event that the engine repeats.
func (t *taskEvents) recordCause(taskID string, action events.Action, witnessed bool) {
	cause := t.causes[taskID]
	switch action {
	case events.ActionDestroy:
		delete(t.causes, taskID)
		return
	case events.ActionKill:
		cause.signalled = true
	case events.ActionHealthStatusUnhealthy:
		cause.unhealthy = true
	case events.ActionStop:
		cause.stopEvent = true
		cause.unwitnessed = !witnessed
	default:
		return
	}
	t.setCause(taskID, cause)
}

// setCause requires the lock.
func (t *taskEvents) setCause(taskID string, cause stopCause) {
	if t.causes == nil {
		t.causes = map[string]stopCause{}
	}
	t.causes[taskID] = cause
}

func (t *taskEvents) noteDirectStop(taskID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	cause := t.causes[taskID]
	cause.direct = true
	t.setCause(taskID, cause)
}

func (t *taskEvents) causeOf(taskID string) stopCause {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.causes[taskID]
}

// awaitStopEvents waits a moment if a task that may be held was signalled, because only a later event tells
// 'docker stop' from 'docker kill'.
func (t *taskEvents) awaitStopEvents(ctx context.Context, orders []*skep.EndedTask) {
	ctx, cancel := context.WithTimeout(ctx, stopEventDelay)
	defer cancel()
	isUndecided := func(order *skep.EndedTask) bool {
		cause := t.causeOf(order.GetTaskId())
		return order.GetMayHold() && cause.signalled && !cause.stopEvent
	}
	for ctx.Err() == nil {
		version, _ := t.current()
		if !slices.ContainsFunc(orders, isUndecided) {
			return
		}
		t.await(ctx, version, stopEventDelay)
	}
}
