package notify

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/backoff"
	"skep/store"
	"skep/store/collection"
)

const (
	// roundInterval is how often the leader evaluates the health report and delivers messages.
	roundInterval = 15 * time.Second
	saveTimeout   = 5 * time.Second
)

// receiver is the leader's working state for one stored receiver.
type receiver struct {
	// stored is read again in each round. Its progress may be behind the tracker's.
	stored *skep.StoredReceiver
	tracker
	retry backoff.Backoff
	// failures counts the deliveries that have failed in a row.
	failures int
	// next is the earliest time of the next delivery.
	next, lastRequest time.Time
}

func (r *receiver) resetRetries() {
	r.retry, r.failures, r.next = backoff.Backoff{Initial: roundInterval, Max: maxRetryDelay}, 0, time.Time{}
}

// Run sends notifications until ctx is done. Only the leader runs it.
func (s *Server) Run(ctx context.Context) error {
	defer s.keepFailures(nil)
	isAddition := func(c store.Change) bool {
		r, _ := c.New.(*api.Resource)
		return c.Old == nil && r.GetKind() == state.ReceiverKind
	}
	_, additions := s.cfg.Store.SubscribeWhere(isAddition, 1, store.KindKey(store.KindResource))
	defer additions.Close()
	var receivers map[string]*receiver
	for {
		receivers = s.refresh(receivers, additions.Resync())
		s.keepFailures(receivers)
		var nextRound <-chan time.Time
		if len(receivers) > 0 {
			nextRound = time.After(roundInterval)
			s.round(ctx, receivers)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-nextRound:
		case <-additions.Ready():
		}
	}
}

// refresh returns the working state of the receivers in a snapshot, by name.
func (s *Server) refresh(known map[string]*receiver, snapshot *store.Snapshot) map[string]*receiver {
	receivers := map[string]*receiver{}
	for _, stored := range all(snapshot) {
		r := known[stored.Receiver.Name]
		switch {
		case r == nil || r.stored.Id != stored.Id:
			r = &receiver{tracker: newTracker(stored, time.Now())}
			if latest := s.cfg.Now().Add(maxRetryAfter); r.progress.NotBefore.AsTime().After(latest) {
				r.progress.NotBefore = timestamppb.New(latest) // release 0.4.0 waited for up to a day
			}
			r.resetRetries()
			s.setFailure(r.name, nil)
		case r.stored.Url != stored.Url || !proto.Equal(r.stored.Receiver, stored.Receiver):
			r.progress.NotBefore = nil
			r.forgetDropped()
			r.resetRetries()
			s.setFailure(r.name, nil)
		}
		r.stored, receivers[stored.Receiver.Name] = stored, r
	}
	return receivers
}

func (s *Server) round(ctx context.Context, receivers map[string]*receiver) {
	at := instant{time.Now(), s.cfg.Now()}
	health := sync.OnceValue(func() report { return s.cfg.Health(ctx) })
	var running sync.WaitGroup
	for _, r := range receivers {
		running.Go(func() {
			if r.stored.Receiver.Heartbeat != nil {
				s.beat(ctx, r, at)
				s.save(ctx, r)
				return
			}
			r.observe(health(), at)
			r.tell(recentNews(s.cfg.Store.Read(), at.wall), at)
			if isChat(r.stored.Receiver) && r.failures == 0 { // only then have its messages waited without a request
				r.withdrawEnded(at)
			}
			s.save(ctx, r)
			s.flush(ctx, r, at)
		})
	}
	running.Wait()
}

// setFailure records the result of a receiver's latest delivery.
func (s *Server) setFailure(name string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[name] = err
}

// keepFailures forgets the failures of all but the given receivers.
func (s *Server) keepFailures(receivers map[string]*receiver) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.failures, func(name string, _ error) bool { return receivers[name] == nil })
}

// save stores a receiver's progress if it has changed. After a failure, the next round tries again.
func (s *Server) save(ctx context.Context, r *receiver) {
	if proto.Equal(r.progress, r.stored.Progress) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	err := s.cfg.Store.Update(ctx, func(tx *store.Tx) error {
		current, _ := find(tx.Snapshot, r.stored.Receiver.Name)
		if current.GetId() != r.stored.Id { // it was removed during this round
			return nil
		}
		current.Progress = r.progress
		return collection.Receivers().Put(tx, current)
	})
	if err != nil {
		s.cfg.Log.WarnContext(ctx, "cannot store the progress of notifications", slog.Any("error", err))
		return
	}
	r.stored.Progress = proto.CloneOf(r.progress)
}
