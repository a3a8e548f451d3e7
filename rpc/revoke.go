package rpc

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc/tap"

	"skep/model"
)

// Follower is an optional interface of an Authorizer that reports permission changes. It is
// unrelated to raft followers. Without it, a stream is reauthorized only when it sends.
type Follower interface {
	// Follow calls changed with the ID of each node whose permissions may have changed, until
	// ctx is done. An empty ID means all nodes. The first call has an empty ID, and no later
	// change is missed.
	Follow(ctx context.Context, changed func(nodeID string))
}

// revoker cancels open streams, including idle ones, whose caller or forwarding manager
// loses its permissions. It indexes streams by node ID, and runs one goroutine while any
// stream is open.
type revoker struct {
	follow func(ctx context.Context, changed func(nodeID string)) // nil if the Authorizer is not a Follower

	mu      sync.Mutex
	streams map[string]map[*liveStream]struct{}
	count   int
	stop    func() // stops the goroutine and waits for it
}

// liveStream is a stream registered with a revoker.
type liveStream struct {
	nodes       [2]string // the caller and its forwarder, "" for none
	reauthorize func() error
	abort       context.CancelCauseFunc
}

func newRevoker(a Authorizer) *revoker {
	l := &revoker{streams: make(map[string]map[*liveStream]struct{})}
	if f, ok := a.(Follower); ok {
		l.follow = f.Follow
	}
	return l
}

// enter registers s until leave is called. It reauthorizes s to catch changes made before
// the registration.
func (r *revoker) enter(s *liveStream) error {
	r.mu.Lock()
	for _, id := range s.nodes {
		if id == "" {
			continue
		}
		if r.streams[id] == nil {
			r.streams[id] = make(map[*liveStream]struct{})
		}
		r.streams[id][s] = struct{}{}
	}
	if r.count++; r.count == 1 && r.follow != nil {
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan struct{})
		go func() {
			defer close(done)
			r.follow(ctx, r.changed)
		}()
		r.stop = func() { cancel(); <-done }
	}
	r.mu.Unlock()
	return s.reauthorize()
}

func (r *revoker) leave(s *liveStream) {
	r.mu.Lock()
	for _, id := range s.nodes {
		delete(r.streams[id], s)
		if len(r.streams[id]) == 0 {
			delete(r.streams, id)
		}
	}
	stop := func() {}
	if r.count--; r.count == 0 && r.stop != nil {
		stop, r.stop = r.stop, nil
	}
	r.mu.Unlock()
	stop() // outside the lock, which the goroutine needs
}

// changed reauthorizes the streams of a node, or of all nodes if nodeID is empty.
func (r *revoker) changed(nodeID string) {
	var affected []*liveStream
	r.mu.Lock()
	if nodeID != "" {
		for s := range r.streams[nodeID] {
			affected = append(affected, s)
		}
	} else {
		for _, streams := range r.streams {
			for s := range streams {
				affected = append(affected, s)
			}
		}
	}
	r.mu.Unlock()
	for _, s := range affected {
		if err := s.reauthorize(); err != nil {
			s.abort(err)
		}
	}
}

type abortKey struct{}

// abortFunc returns the cancel function installed by tap, or nil.
func abortFunc(ctx context.Context) context.CancelCauseFunc {
	abort, _ := ctx.Value(abortKey{}).(context.CancelCauseFunc)
	return abort
}

// tap makes a stream's transport context cancelable. That is the only way to interrupt a
// handler blocked in RecvMsg or SendMsg.
func (s *server) tap(ctx context.Context, info *tap.Info) (context.Context, error) {
	m := s.methods[info.FullMethodName]
	if m == nil || m.open || !m.serverStreams && !m.clientStreams {
		return ctx, nil
	}
	ctx, abort := context.WithCancelCause(ctx) // released with the parent when the stream finishes
	return context.WithValue(ctx, abortKey{}, abort), nil
}

// whileAuthorized calls run, and cancels the stream if reauthorize fails after a permission
// change.
func (s *server) whileAuthorized(ctx context.Context, reauthorize func() error, run func() error) error {
	abort, id := abortFunc(ctx), callerOf(ctx)
	if abort == nil || id.Local || id.NodeID == "" {
		return run()
	}
	stream := &liveStream{nodes: [2]string{id.NodeID, id.Forwarder}, reauthorize: reauthorize, abort: abort}
	if id.Forwarder == id.NodeID {
		stream.nodes[1] = ""
	}
	defer s.revoker.leave(stream)
	if err := s.revoker.enter(stream); err != nil {
		return err
	}
	err := run()
	if cause, ok := errors.AsType[*model.Error](context.Cause(ctx)); ok {
		return cause
	}
	return err
}
