package reservednames

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// swarm is a leader with the paired machines "one" and "two". The service shop_db runs on the first.
type swarm struct {
	t           *testing.T
	store       *store.Store
	coordinator *Coordinator
	stop        func()

	mu       sync.Mutex
	failures map[string]error    // by node
	names    map[string][]string // likewise
	requests map[string]int      // likewise
}

func inSwarm(t *testing.T, test func(*testing.T, *swarm)) {
	synctest.Test(t, func(t *testing.T) {
		s := &swarm{
			t: t, store: store.NewLocal(store.Config{Now: time.Now}), stop: func() {},
			failures: map[string]error{}, names: map[string][]string{}, requests: map[string]int{},
		}
		for _, id := range []string{"one", "two"} {
			engine := &api.Node{Id: id, Description: &api.NodeDescription{Hostname: id}}
			add(t, s.store, pair.WithRecord(engine, pair.Record{Swarmd: id + "-swarmd"}))
			add(t, s.store, pair.WithRecord(&api.Node{Id: id + "-swarmd"}, pair.Record{Engine: id}))
		}
		add(t, s.store, &api.Service{Id: "db", Spec: database()})
		s.run("first", "one")
		s.lead()
		defer func() { s.stop() }()
		test(t, s)
	})
}

func (s *swarm) run(taskID, nodeID string) {
	add(s.t, s.store, &api.Task{Id: taskID, ServiceId: "db", Slot: 1, NodeId: nodeID, DesiredState: api.TaskState_RUNNING, Spec: database().Task})
}

func (s *swarm) remove(o store.Object) {
	s.t.Helper()
	if err := s.store.Update(s.t.Context(), func(tx *store.Tx) error { return tx.Delete(o) }); err != nil {
		s.t.Fatal(err)
	}
}

func (s *swarm) removeService() {
	svc, _ := s.store.Read().Services.Get("db")
	s.remove(svc)
}

// lead replaces the leader.
func (s *swarm) lead() {
	s.stop()
	s.coordinator = &Coordinator{Store: s.store, Ask: s.ask, Log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.coordinator.Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

func (s *swarm) ask(_ context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := m.Engine.GetId()
	s.requests[id]++
	if err := s.failures[id]; err != nil {
		return nil, err
	}
	s.names[id] = nil
	for _, r := range message.GetReserveNames().GetReservations() {
		s.names[id] = append(s.names[id], r.GetContainerName())
	}
	return &skep.NodeMessage{}, nil
}

func (s *swarm) fail(nodeID string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failures[nodeID] = err
}

// wait lets fake time pass.
func (*swarm) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// expect checks a node's names after a pause in which every retry is due.
func (s *swarm) expect(nodeID string, want ...string) {
	s.t.Helper()
	s.wait(2 * retryInterval)
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := s.names[nodeID]; !slices.Equal(got, want) {
		s.t.Errorf("node %s reserves %q, want %q", nodeID, got, want)
	}
}

func TestNameFollowsItsService(t *testing.T) {
	inSwarm(t, func(_ *testing.T, s *swarm) {
		s.expect("one", "shop-db-1", "shop_db_1")
		s.expect("two")

		first, _ := s.store.Read().Tasks.Get("first")
		s.remove(first)
		s.run("second", "two")
		s.expect("one")
		s.expect("two", "shop-db-1", "shop_db_1")

		s.removeService()
		s.expect("two")
	})
}

func TestNewLeaderFreesName(t *testing.T) {
	inSwarm(t, func(_ *testing.T, s *swarm) {
		s.expect("one", "shop-db-1", "shop_db_1")
		s.stop()
		s.removeService()
		s.fail("one", errors.New("down"))
		s.lead()
		s.expect("one", "shop-db-1", "shop_db_1")
		s.fail("one", nil)
		s.expect("one")
	})
}

func TestOnlyListWithNamesIsRenewed(t *testing.T) {
	inSwarm(t, func(t *testing.T, s *swarm) {
		s.wait(3*RenewInterval + time.Second)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.requests["one"] != 4 || s.requests["two"] != 1 {
			t.Errorf("got the requests %v, want 4 for one and 1 for two", s.requests)
		}
	})
}

func TestRelease(t *testing.T) {
	for _, c := range []struct {
		name, failing string
		err           error
		want          []string
	}{
		{name: "all answer"},
		{"the service's node is down", "one", errors.New("down"), []string{"one"}},
		{"another node is down", "two", errors.New("down"), nil},
		{"an earlier release", "one", model.Errorf(model.Unimplemented, "unknown request"), nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			inSwarm(t, func(t *testing.T, s *swarm) {
				s.expect("one", "shop-db-1", "shop_db_1")
				s.fail(c.failing, c.err)
				s.removeService()
				if got := s.coordinator.Release(t.Context(), "shop"); !slices.Equal(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				if c.failing != "one" && len(s.names["one"]) > 0 {
					t.Errorf("Release returned while node one reserves %q", s.names["one"])
				}
			})
		})
	}
}
