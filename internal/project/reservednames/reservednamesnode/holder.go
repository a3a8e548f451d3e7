package reservednamesnode

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"skep/api/skep"
	"skep/internal/project/reservednames"
	"skep/internal/sys/backoff"
)

const (
	// listLifetime is how long a Holder follows a list that no leader renews.
	listLifetime = 5 * reservednames.RenewInterval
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
	// foreign holds, under changing, the placeholders whose names a container of another project has had. Those names stay
	// free, so that such a container can be created again.
	foreign map[string]placeholder
}

type receivedList struct {
	wanted map[string]placeholder // by name
	// overlays holds the project of each network that must not be a bridge, by name.
	overlays map[string]string
	at       time.Time
}

// NewHolder returns a Holder without a list. docker returns a client for one operation.
func NewHolder(docker func(context.Context) *client.Client, log *slog.Logger) *Holder {
	return &Holder{docker: docker, log: log, needed: make(chan struct{}, 1), foreign: map[string]placeholder{}}
}

// Serve applies a list. After an error, a repeat may succeed.
func (h *Holder) Serve(ctx context.Context, r *skep.NodeReserveNames) error {
	list := &receivedList{wanted: placeholdersFor(r.GetReservations()), overlays: overlaysOf(r.GetReservations()), at: time.Now()}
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
	return RemoveAll(ctx, h.docker(ctx))
}

// current returns the latest list, or nil if there is none or it has expired.
func (h *Holder) current() *receivedList {
	list := h.latest.Load()
	if list == nil || time.Since(list.at) > listLifetime {
		return nil
	}
	return list
}

func (h *Holder) apply(ctx context.Context) error {
	h.changing.Lock()
	defer h.changing.Unlock()
	list := h.current()
	if h.closed || list == nil {
		return nil
	}
	// An engine goes on with a cancelled creation, which the next pass would then miss.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), passTimeout)
	defer cancel()
	docker := h.docker(ctx)
	return errors.Join(reconcile(ctx, docker, maps.Clone(list.wanted), h.foreign), removeStrayBridges(ctx, docker, list.overlays))
}

// Run applies the list again as soon as a name is free or a bridge appears, until ctx is done.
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
	filters := client.Filters{}.Add("type", "container", "network").Add("event", "create", "destroy", "rename")
	stream := h.docker(ctx).Events(ctx, client.EventsListOptions{Filters: filters})
	for {
		if err := h.apply(ctx); err != nil {
			return err
		}
		succeeded()
		if err := h.awaitChange(stream); err != nil {
			return err
		}
	}
}

func (h *Holder) awaitChange(stream client.EventsResult) error {
	for {
		select {
		case err := <-stream.Err:
			return errors.Join(errors.New("the engine's events have ended"), err)
		case event := <-stream.Messages:
			if list := h.current(); list != nil && list.isAffectedBy(event) {
				return nil
			}
		}
	}
}

func (l *receivedList) isAffectedBy(event events.Message) bool {
	attributes := event.Actor.Attributes
	if event.Type == events.NetworkEventType {
		return event.Action == events.ActionCreate && attributes["type"] == bridgeDriver && l.overlays[attributes["name"]] != ""
	}
	if event.Action == events.ActionCreate && attributes[reservednames.ProjectLabel] != "" {
		return false
	}
	_, hasName := l.wanted[plainName(attributes["name"])]
	_, hadName := l.wanted[plainName(attributes["oldName"])]
	return hasName || hadName
}
