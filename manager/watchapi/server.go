package watchapi

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"skep/api"
	"skep/model"
	"skep/store"
)

// DefaultLimit is the default size of a watch's queue. A full queue takes under a megabyte.
const DefaultLimit = 8192

// barrierTimeout is how long a watch waits for this manager to reach its version.
const barrierTimeout = time.Second

// Config configures a Server. Store is required.
type Config struct {
	Store *store.Store
	// ReadBarrier, if set, waits until Store has every acknowledged write.
	ReadBarrier func(context.Context) error
	// Limit is the number of changes queued per watch. The default is DefaultLimit.
	Limit int
	// Stop is optional. Closing it fails all watches with Unavailable.
	Stop <-chan struct{}
}

// Server serves Watch. Create it with New.
type Server struct {
	api.UnimplementedWatchServer
	store   *store.Store
	barrier func(context.Context) error
	limit   int
	stop    <-chan struct{}
}

// New returns a server over cfg.Store.
func New(cfg Config) *Server {
	if cfg.Limit == 0 {
		cfg.Limit = DefaultLimit
	}
	return &Server{store: cfg.Store, barrier: cfg.ReadBarrier, limit: cfg.Limit, stop: cfg.Stop}
}

// Watch streams matching changes until the client cancels or falls behind, or the manager
// stops.
func (s *Server) Watch(r *api.WatchRequest, stream grpc.ServerStreamingServer[api.WatchMessage]) error {
	w, err := parse(r)
	if err != nil {
		return err
	}
	keys := append(w.keys(), partnerKeys(s.store.Read(), r)...)
	var past []store.Commit
	var sub *store.Subscription
	if from := r.GetResumeFrom(); from != nil {
		if past, sub, err = s.since(stream.Context(), from.GetIndex(), keys); err != nil {
			return err
		}
	} else {
		_, sub = s.store.Subscribe(s.limit, keys...)
	}
	defer sub.Close()
	if err := stream.Send(&api.WatchMessage{}); err != nil {
		return err
	}
	if err := w.send(stream, s.store.Read(), past); err != nil {
		return err
	}
	for {
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-s.stop:
			return model.Errorf(model.Unavailable, "the manager is stopping: resume from the last version on another manager")
		case <-sub.Ready():
		}
		commits, lost := sub.Take()
		if lost {
			return model.Errorf(model.Exhausted, "the watch fell behind by more than %d changes, or this manager restored a snapshot: list again and start a new watch", s.limit)
		}
		if err := w.send(stream, s.store.Read(), commits); err != nil {
			return err
		}
	}
}

// since calls Store.Since, first catching up with the leader if version is not applied yet.
func (s *Server) since(ctx context.Context, version uint64, keys []store.Key) ([]store.Commit, *store.Subscription, error) {
	past, sub, err := s.store.Since(version, s.limit, keys...)
	if model.KindOf(err) != model.Unavailable || s.barrier == nil {
		return past, sub, err
	}
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	_ = s.barrier(ctx) // Since reports a version that is still missing
	return s.store.Since(version, s.limit, keys...)
}

// send sends one message per commit with matching changes.
func (w *watch) send(stream grpc.ServerStreamingServer[api.WatchMessage], head *store.Snapshot, commits []store.Commit) error {
	for _, c := range commits {
		var events []*api.WatchMessage_Event
		for _, change := range clientChanges(head, c.Changes) {
			if e := w.event(change); e != nil {
				events = append(events, e)
			}
		}
		if len(events) == 0 {
			continue
		}
		if err := stream.Send(&api.WatchMessage{Events: events, Version: &api.Version{Index: c.Index}}); err != nil {
			return err
		}
	}
	return nil
}
