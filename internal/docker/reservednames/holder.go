package reservednames

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/sys/backoff"
)

const (
	// listLifetime is how long a Holder follows a list that no leader renews.
	listLifetime = 5 * renewInterval
	passTimeout  = time.Minute
)

// Holder keeps the placeholders of one engine.
type Holder struct {
	docker func(context.Context) *client.Client
	log    *slog.Logger

	latest atomic.Pointer[receivedList]
	// needed has a value once a list has asked for a placeholder. Until then, the engine's events do not matter.
	needed chan struct{}
	// changing is held while the placeholders are compared with the list and changed.
	changing sync.Mutex
	// closed is set, under changing, once the node has left its swarm.
	closed bool
}

type receivedList struct {
	wanted map[string]placeholder // by name
	at     time.Time
}

// NewHolder returns a Holder without a list. docker returns a client for one operation.
func NewHolder(docker func(context.Context) *client.Client, log *slog.Logger) *Holder {
	return &Holder{docker: docker, log: log, needed: make(chan struct{}, 1)}
}

// Serve applies a list. After an error, a repeat may succeed.
func (h *Holder) Serve(ctx context.Context, r *skep.NodeReserveNames) error {
	list := &receivedList{wanted: placeholdersFor(r.GetReservations()), at: time.Now()}
	h.latest.Store(list)
	if len(list.wanted) > 0 {
		select {
		case h.needed <- struct{}{}:
		default:
		}
	}
	return h.apply(ctx)
}

// Close removes all placeholders, and ignores later lists.
func (h *Holder) Close(ctx context.Context) error {
	h.changing.Lock()
	defer h.changing.Unlock()
	h.closed = true
	return reconcile(ctx, h.docker(ctx), nil)
}

// wanted returns the placeholders of the latest list, unless there is none or it has expired.
func (h *Holder) wanted() (_ map[string]placeholder, known bool) {
	list := h.latest.Load()
	if list == nil || time.Since(list.at) > listLifetime {
		return nil, false
	}
	return list.wanted, true
}

func (h *Holder) apply(ctx context.Context) error {
	h.changing.Lock()
	defer h.changing.Unlock()
	wanted, known := h.wanted()
	if h.closed || !known {
		return nil
	}
	// An engine goes on with a cancelled creation, which the next pass would then miss.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), passTimeout)
	defer cancel()
	return reconcile(ctx, h.docker(ctx), maps.Clone(wanted))
}

// Run creates a placeholder again as soon as its name is free, until ctx is done.
func (h *Holder) Run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-h.needed:
	}
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		err := h.followEvents(ctx, retry.Reset)
		h.log.DebugContext(ctx, "failed to keep the placeholders of containers; retrying", slog.Any("error", err))
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// followEvents calls succeeded after each pass. It returns the first error.
func (h *Holder) followEvents(ctx context.Context, succeeded func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filters := client.Filters{}.Add("type", "container").Add("event", "destroy", "rename")
	stream := h.docker(ctx).Events(ctx, client.EventsListOptions{Filters: filters})
	for {
		if err := h.apply(ctx); err != nil {
			return err
		}
		succeeded()
		if err := h.awaitFreedName(stream); err != nil {
			return err
		}
	}
}

func (h *Holder) awaitFreedName(stream client.EventsResult) error {
	for {
		select {
		case err := <-stream.Err:
			return errors.Join(errors.New("the engine's events have ended"), err)
		case event := <-stream.Messages:
			wanted, _ := h.wanted()
			for _, attribute := range []string{"name", "oldName"} {
				if _, isWanted := wanted[plainName(event.Actor.Attributes[attribute])]; isWanted {
					return nil
				}
			}
		}
	}
}
