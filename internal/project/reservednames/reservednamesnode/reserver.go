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
	// listLifetime is how long a Reserver follows a list that no leader renews.
	listLifetime = 5 * reservednames.RenewInterval
	passTimeout  = time.Minute
)

// Reserver keeps the placeholders of one engine.
type Reserver struct {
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

// NewReserver returns a Reserver without a list. docker returns a client for one operation.
func NewReserver(docker func(context.Context) *client.Client, log *slog.Logger) *Reserver {
	return &Reserver{docker: docker, log: log, needed: make(chan struct{}, 1), foreign: map[string]placeholder{}}
}

// Serve applies a list. After an error, a repeat may succeed.
func (rs *Reserver) Serve(ctx context.Context, r *skep.NodeReserveNames) error {
	list := &receivedList{wanted: placeholdersFor(r.GetReservations()), overlays: overlaysOf(r.GetReservations()), at: time.Now()}
	rs.latest.Store(list)
	if len(list.wanted) > 0 {
		select {
		case rs.needed <- struct{}{}:
		default:
		}
	}
	return rs.apply(ctx)
}

// Close removes all placeholders, and ignores later lists.
func (rs *Reserver) Close(ctx context.Context) error {
	rs.changing.Lock()
	defer rs.changing.Unlock()
	rs.closed = true
	return RemoveAll(ctx, rs.docker(ctx))
}

// current returns the latest list, or nil if there is none or it has expired.
func (rs *Reserver) current() *receivedList {
	list := rs.latest.Load()
	if list == nil || time.Since(list.at) > listLifetime {
		return nil
	}
	return list
}

func (rs *Reserver) apply(ctx context.Context) error {
	rs.changing.Lock()
	defer rs.changing.Unlock()
	list := rs.current()
	if rs.closed || list == nil {
		return nil
	}
	// An engine goes on with a cancelled creation, which the next pass would then miss.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), passTimeout)
	defer cancel()
	docker := rs.docker(ctx)
	return errors.Join(reconcile(ctx, docker, maps.Clone(list.wanted), rs.foreign), removeStrayBridges(ctx, docker, list.overlays))
}

// Run applies the list again as soon as a name is free or a bridge appears, until ctx is done.
func (rs *Reserver) Run(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-rs.needed:
	}
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 5 * time.Second}
	for {
		err := rs.followEvents(ctx, retry.Reset)
		rs.log.DebugContext(ctx, "failed to keep the placeholders of containers; retrying", slog.Any("error", err))
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// followEvents calls succeeded after each pass. It returns the first error.
func (rs *Reserver) followEvents(ctx context.Context, succeeded func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	filters := client.Filters{}.Add("type", "container", "network").Add("event", "create", "destroy", "rename")
	stream := rs.docker(ctx).Events(ctx, client.EventsListOptions{Filters: filters})
	for {
		if err := rs.apply(ctx); err != nil {
			return err
		}
		succeeded()
		if err := rs.awaitChange(stream); err != nil {
			return err
		}
	}
}

func (rs *Reserver) awaitChange(stream client.EventsResult) error {
	for {
		select {
		case err := <-stream.Err:
			return errors.Join(errors.New("the engine's events have ended"), err)
		case event := <-stream.Messages:
			if list := rs.current(); list != nil && list.isAffectedBy(event) {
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
