package swarmds

import (
	"context"
	"sync"
	"time"

	"skep/internal/state/pair"
	"skep/store"
)

// Runner runs a goroutine for each paired machine, and wakes them all when the store changes.
// A machine is known by the node ID of its engine.
type Runner struct {
	Store *store.Store
	// Keys and Concerns select the changes, as in [store.Store.SubscribeWhere]. They must include the pairing of a machine,
	// and the removal of its node.
	Keys     []store.Key
	Concerns func(store.Change) bool
	// HasWorkLeft, if set, selects engines to follow from the start, even if they have lost their swarmd before this run.
	HasWorkLeft func(s *store.Snapshot, nodeID string) bool
	// ChangePause, if set, is how long further changes are collected before the machines are woken.
	ChangePause time.Duration

	// Follow works for one machine until ctx is done, which it also is once the node has been removed. It keeps running
	// if the machine loses its swarmd. wake receives at the start and after changes, but not once for each change.
	Follow func(ctx context.Context, nodeID string, wake <-chan struct{})
	// BeforeWake, if set, does work that must not wait for Follow. It delays all machines, so it must not ask any.
	// If it returns false, the Runner repeats it and wakes the machines after RetryInterval.
	BeforeWake    func(ctx context.Context, s *store.Snapshot, nodeID string) (done bool)
	RetryInterval time.Duration
}

// follower is the goroutine of one machine.
type follower struct {
	wake chan struct{}
	stop context.CancelFunc
}

// Run returns when ctx is done and every call of Follow has returned.
func (r Runner) Run(ctx context.Context) {
	s, changes := r.Store.SubscribeWhere(r.Concerns, 1, r.Keys...)
	defer changes.Close()
	followers := map[string]follower{}
	var running sync.WaitGroup
	defer running.Wait()
	for n := range s.Nodes.All() {
		if r.HasWorkLeft != nil && r.HasWorkLeft(s, n.GetId()) {
			followers[n.GetId()] = r.start(ctx, &running, n.GetId())
		}
	}
	for {
		for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
			id := m.Engine.GetId()
			if _, followed := followers[id]; m.Paired() && !followed {
				followers[id] = r.start(ctx, &running, id)
			}
		}
		var retry <-chan time.Time
		for id, f := range followers {
			if _, exists := s.Nodes.Get(id); !exists {
				f.stop()
				delete(followers, id)
				continue
			}
			if r.BeforeWake != nil && !r.BeforeWake(ctx, s, id) {
				retry = time.After(r.RetryInterval)
			}
			select {
			case f.wake <- struct{}{}:
			default:
			}
		}
		select {
		case <-ctx.Done():
		case <-retry:
		case <-changes.Ready():
			r.collectChanges(ctx)
		}
		if ctx.Err() != nil {
			return
		}
		s = changes.Resync()
	}
}

func (r Runner) start(ctx context.Context, running *sync.WaitGroup, nodeID string) follower {
	ctx, stop := context.WithCancel(ctx)
	wake := make(chan struct{}, 1)
	running.Go(func() { r.Follow(ctx, nodeID, wake) })
	return follower{wake: wake, stop: stop}
}

func (r Runner) collectChanges(ctx context.Context) {
	if r.ChangePause == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(r.ChangePause):
	}
}
