package swarmds

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/internal/state/pair"
	"skep/store"
)

// counts holds a number for each node that has one above 0.
type counts map[string]int

// swarm is a leader with the paired machines "one" and "two", and the unpaired node "plain".
type swarm struct {
	t      *testing.T
	runner Runner
	// stop ends the leadership, and waits for the Runner.
	stop func()
	// hanging keeps the goroutine of "one" from taking its next wake while it is open.
	hanging chan struct{}

	mu        sync.Mutex
	following counts
	wakes     counts // since the last call of expectWakes
}

func newSwarm(t *testing.T) *swarm {
	s := &swarm{t: t, stop: func() {}, following: counts{}, wakes: counts{}}
	s.runner = Runner{
		Store:    store.NewLocal(store.Config{Now: time.Now}),
		Keys:     []store.Key{store.KindKey(store.KindNode), store.KindKey(store.KindTask)},
		Concerns: func(c store.Change) bool { return c.New == nil || c.New.GetId() != "ignored" },
		Follow:   s.follow,
	}
	s.addMachine("one")
	s.addMachine("two")
	s.create(&api.Node{Id: "plain"})
	t.Cleanup(func() { s.stop() })
	return s
}

func (s *swarm) lead() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.runner.Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
	s.expectWakes(counts{"one": 1, "two": 1})
}

func (s *swarm) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	s.add(s.following, nodeID, 1)
	defer s.add(s.following, nodeID, -1)
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
			s.add(s.wakes, nodeID, 1)
		}
		if nodeID == "one" && s.hanging != nil {
			<-s.hanging
		}
	}
}

func (s *swarm) add(to counts, nodeID string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to[nodeID] += n
	if to[nodeID] == 0 {
		delete(to, nodeID)
	}
}

func (s *swarm) update(f func(*store.Tx) error) {
	s.t.Helper()
	if err := s.runner.Store.Update(s.t.Context(), f); err != nil {
		s.t.Fatal(err)
	}
	synctest.Wait()
}

func (s *swarm) create(o store.Object) {
	s.t.Helper()
	s.update(func(tx *store.Tx) error { return tx.Create(o) })
}

func (s *swarm) addMachine(id string) {
	s.t.Helper()
	s.update(func(tx *store.Tx) error {
		if err := tx.Create(pair.WithRecord(&api.Node{Id: id}, pair.Record{Swarmd: id + "-swarmd"})); err != nil {
			return err
		}
		return tx.Create(pair.WithRecord(&api.Node{Id: id + "-swarmd"}, pair.Record{Engine: id}))
	})
}

func (s *swarm) removeNode(id string) {
	s.t.Helper()
	s.update(func(tx *store.Tx) error { return tx.Remove(store.KindNode, id) })
}

func (s *swarm) expectWakes(want counts) {
	s.t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(s.wakes, want) {
		s.t.Errorf("the machines were woken %v times, want %v", s.wakes, want)
	}
	clear(s.wakes)
}

func (s *swarm) expectFollowing(want counts) {
	s.t.Helper()
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(s.following, want) {
		s.t.Errorf("the machines have %v goroutines, want %v", s.following, want)
	}
}

func TestOnlySelectedChangesWakeTheMachines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.lead()
		s.create(&api.Task{Id: "ignored"})
		s.create(&api.Network{Id: "network"})
		time.Sleep(time.Hour)
		s.expectWakes(nil)
		s.create(&api.Task{Id: "task"})
		s.expectWakes(counts{"one": 1, "two": 1})
	})
}

func TestMachineIsFollowedFromItsPairingUntilItsRemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.lead()
		s.addMachine("three")
		s.expectFollowing(counts{"one": 1, "two": 1, "three": 1})
		s.removeNode("two-swarmd")
		s.expectFollowing(counts{"one": 1, "two": 1, "three": 1})
		s.removeNode("two")
		s.expectFollowing(counts{"one": 1, "three": 1})
		s.addMachine("two")
		s.expectFollowing(counts{"one": 1, "two": 1, "three": 1})
	})
}

func TestHangingMachineDelaysNoOtherAndCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.hanging = make(chan struct{})
		s.lead()
		for _, id := range []string{"a", "b", "c"} {
			s.create(&api.Task{Id: id})
		}
		s.expectWakes(counts{"two": 3})
		close(s.hanging)
		s.expectWakes(counts{"one": 1})
	})
}

func TestRunWaitsForEveryMachineAndCanBeRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.hanging = make(chan struct{})
		s.lead()
		began := time.Now()
		time.AfterFunc(time.Minute, func() { close(s.hanging) })
		s.stop()
		if waited := time.Since(began); waited != time.Minute {
			t.Errorf("Run returned after %v, but a machine hung for a minute", waited)
		}
		s.expectFollowing(nil)
		s.lead()
		s.expectFollowing(counts{"one": 1, "two": 1})
	})
}

func TestChangesAreCollectedDuringThePause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.runner.ChangePause = 2 * time.Second
		s.lead()
		s.create(&api.Task{Id: "first"})
		time.Sleep(time.Second)
		s.create(&api.Task{Id: "second"})
		s.expectWakes(nil)
		time.Sleep(time.Second)
		s.expectWakes(counts{"one": 1, "two": 1})
	})
}

func TestBeforeWakeIsRepeatedWhileItsMachineHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t)
		s.hanging = make(chan struct{})
		defer close(s.hanging)
		began := time.Now()
		attempts := make(chan time.Duration, 10)
		s.runner.RetryInterval = time.Second
		s.runner.BeforeWake = func(_ context.Context, _ *store.Snapshot, nodeID string) bool {
			if nodeID != "one" {
				return true
			}
			attempts <- time.Since(began)
			return time.Since(began) >= 2*time.Second
		}
		s.lead()
		time.Sleep(time.Hour)
		s.expectWakes(counts{"two": 2})
		if len(attempts) != 3 {
			t.Fatalf("it ran %d times, want 3", len(attempts))
		}
		for _, want := range []time.Duration{0, time.Second, 2 * time.Second} {
			if got := <-attempts; got != want {
				t.Errorf("it ran after %v, want %v", got, want)
			}
		}
	})
}
