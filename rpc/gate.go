package rpc

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/model"
)

// Gate drains the requests of one or more servers for a graceful shutdown. A closed gate
// rejects new requests and cancels streams at staggered times, so that nodes do not all
// reconnect together. Local methods, such as raft and health checks, bypass it. The zero
// Gate is open.
type Gate struct {
	mu       sync.Mutex
	inFlight int
	idle     chan struct{} // nil until Close; closed when no request is in flight
	streams  map[*gatedStream]struct{}
	drained  chan struct{} // nil until Close; closed when no stream is left
}

// gatedStream is a stream that Close cancels.
type gatedStream struct {
	node  string
	abort context.CancelCauseFunc
	due   *time.Timer
}

// Close rejects new requests with Unavailable, then waits until running requests and
// streams have finished or ctx is done. Call it once.
func (g *Gate) Close(ctx context.Context) {
	g.mu.Lock()
	g.idle = make(chan struct{})
	if g.inFlight == 0 {
		close(g.idle)
	}
	g.drained = make(chan struct{})
	if len(g.streams) == 0 {
		close(g.drained)
	}
	g.cancelStreams()
	g.mu.Unlock()
	for _, done := range []chan struct{}{g.idle, g.drained} {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// enter admits a unary request. The caller must call leave afterwards.
func (g *Gate) enter() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.idle != nil {
		return errStopping()
	}
	g.inFlight++
	return nil
}

func (g *Gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.inFlight--; g.inFlight == 0 && g.idle != nil {
		close(g.idle)
	}
}

// addStream admits a stream of node. The caller must call removeStream afterwards.
func (g *Gate) addStream(node string, abort context.CancelCauseFunc) (*gatedStream, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.idle != nil {
		return nil, errStopping()
	}
	a := &gatedStream{node: node, abort: abort}
	if g.streams == nil {
		g.streams = make(map[*gatedStream]struct{})
	}
	g.streams[a] = struct{}{}
	return a, nil
}

// cancelStreams schedules the cancellation of all streams, each node's at the same time.
func (g *Gate) cancelStreams() {
	for a := range g.streams {
		a.due = time.AfterFunc(Spread(a.node, len(g.streams)), func() { a.abort(errTryAnotherManager) })
	}
}

// removeStream unregisters a stream that returned err, and returns the error for its
// client.
func (g *Gate) removeStream(a *gatedStream, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if delete(g.streams, a); g.drained != nil && len(g.streams) == 0 {
		close(g.drained)
	}
	if a.due != nil {
		a.due.Stop()
	}
	if g.idle != nil && err != nil {
		return errTryAnotherManager
	}
	return err
}

// errTryAnotherManager terminates streams during shutdown. It carries no RetryInfo, which
// would make agents retry on the same connection.
var errTryAnotherManager = status.Error(codes.Unavailable, "this manager is stopping: use another manager")

// errJoining also makes agents switch managers.
var errJoining = status.Error(codes.Unavailable, "this manager has not joined the raft cluster yet: use another manager")

func errStopping() error {
	return model.Errorf(model.Unavailable, "this manager is stopping, nothing was done: use another manager, or retry after it restarts")
}

// shutdownError returns the error for a request rejected by a closed gate. Agents are sent
// to another manager. Other clients, including forwarding managers, get the retryable err.
func (m *method) shutdownError(ctx context.Context, err error) error {
	if md, _ := metadata.FromIncomingContext(ctx); m.service == api.Dispatcher_ServiceDesc.ServiceName && !isForwarded(md) {
		return errTryAnotherManager
	}
	return err
}
