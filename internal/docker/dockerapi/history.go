package dockerapi

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/moby/moby/api/types/events"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/access/rights"
	"skep/internal/engine/convert"
	"skep/internal/sys/backoff"
)

// historySize is the number of swarm events kept for replay, and so also how far a client may fall
// behind.
const historySize = 1024

// swarmEvent is an event with what decides who sees it.
type swarmEvent struct {
	events.Message
	subject rights.Subject
}

// eventHistory is a ring of recent swarm events. Clients read it at their own positions, so a slow
// one needs no queue and never blocks the others.
type eventHistory struct {
	mu    sync.Mutex
	ring  [historySize]*swarmEvent
	end   uint64        // position of the next event
	added chan struct{} // closed and replaced when end advances
}

func newEventHistory() *eventHistory { return &eventHistory{added: make(chan struct{})} }

func (h *eventHistory) add(m swarmEvent) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ring[h.end%historySize] = &m
	h.end++
	close(h.added)
	h.added = make(chan struct{})
}

// read returns the retained events from a position on, the position after them, and a channel that
// is closed when there are more.
func (h *eventHistory) read(from uint64) (batch []*swarmEvent, end uint64, more <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := h.end - min(h.end-from, historySize); i < h.end; i++ {
		batch = append(batch, h.ring[i%historySize])
	}
	return batch, h.end, h.added
}

// record fills the history until ctx is canceled. It keeps retrying on a worker or a locked
// manager, which may be promoted or unlocked at any time.
func (h *eventHistory) record(ctx context.Context, conn grpc.ClientConnInterface, log *slog.Logger) {
	const allActions = api.WatchActionKind_WATCH_ACTION_CREATE | api.WatchActionKind_WATCH_ACTION_UPDATE | api.WatchActionKind_WATCH_ACTION_REMOVE
	req := &api.WatchRequest{IncludeOldObject: true}
	for _, kind := range convert.EventTypes() {
		req.Entries = append(req.Entries, &api.WatchRequest_WatchEntry{Kind: string(kind), Action: allActions})
	}
	retry := backoff.Backoff{Initial: 20 * time.Millisecond, Max: time.Second}
	for {
		err := h.watch(ctx, conn, req)
		if req.ResumeFrom != nil && status.Code(err) == codes.FailedPrecondition {
			log.Warn("cannot resume swarm events; Docker API clients may miss some", "error", err)
			req.ResumeFrom = nil
		}
		if retry.Wait(ctx) != nil {
			return
		}
	}
}

// watch records the events of one stream and advances req.ResumeFrom past them.
func (h *eventHistory) watch(ctx context.Context, conn grpc.ClientConnInterface, req *api.WatchRequest) error {
	if req.ResumeFrom == nil {
		// A starting manager replays its raft log, which a watch would report as new events.
		// A linearizable read returns only after the replay.
		if _, err := api.NewControlClient(conn).ListClusters(ctx, &api.ListClustersRequest{}); err != nil {
			return err
		}
	}
	stream, err := api.NewWatchClient(conn).Watch(ctx, proto.CloneOf(req))
	if err != nil {
		return err
	}
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		for _, e := range m.Events {
			h.add(swarmEvent{convert.Event(e, time.Now()), subjectOf(e.GetObject())})
			req.ResumeFrom = m.Version
		}
	}
}
