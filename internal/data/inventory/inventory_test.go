package inventory

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// newServer returns a server for the paired engine a, which has the volume data unless failure is set.
func newServer(t *testing.T, failure *atomic.Pointer[error]) *Server {
	t.Helper()
	s := &Server{Store: store.NewLocal(store.Config{}), Log: slog.New(slog.DiscardHandler)}
	s.Ask = func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error) {
		if err := failure.Load(); err != nil {
			return nil, *err
		}
		v := &skep.ReportedVolume{Name: "data", Outsiders: []*skep.OutsideContainer{{Name: "old"}}}
		return &skep.NodeMessage{Message: &skep.NodeMessage_Inventory{Inventory: &skep.VolumeReport{Volumes: []*skep.ReportedVolume{v}}}}, nil
	}
	for id, record := range map[string]pair.Record{"a": {Swarmd: "ad"}, "ad": {Engine: "a"}} {
		n := &api.Node{Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{Hostname: "a"}}
		write(t, s, func(tx *store.Tx) error { return tx.Create(pair.WithRecord(n, record)) })
	}
	return s
}

func write(t *testing.T, s *Server, f func(*store.Tx) error) {
	t.Helper()
	if err := s.Store.Update(t.Context(), f); err != nil {
		t.Fatal(err)
	}
}

// A machine refuses a request that names another engine, so its tags and its data would be unknown to a deploy.
func TestOneRequestCanGoToSeveralMachines(t *testing.T) {
	t.Parallel()
	s := newServer(t, new(atomic.Pointer[error]))
	for id, record := range map[string]pair.Record{"b": {Swarmd: "bd"}, "bd": {Engine: "b"}} {
		n := &api.Node{Id: id, Status: &api.NodeStatus{State: api.NodeStatus_READY}, Description: &api.NodeDescription{Hostname: "b"}}
		write(t, s, func(tx *store.Tx) error { return tx.Create(pair.WithRecord(n, record)) })
	}
	queued := map[string]*skep.ManagerMessage{}
	answer := s.Ask
	s.Ask = func(ctx context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
		queued[m.Engine.GetId()] = message
		return answer(ctx, m, message)
	}

	request, engines := &skep.NodeTakeInventory{Tags: []string{"db:1"}}, []string{"a", "b"}
	for _, id := range engines {
		if _, err := s.AskNode(t.Context(), id, request); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range engines {
		if named := queued[id].GetTakeInventory().GetEngineNodeId(); named != id {
			t.Errorf("the request for engine %s names %q", id, named)
		}
	}
}

func TestCollector(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var failure atomic.Pointer[error]
		s := newServer(t, &failure)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		after := func(d time.Duration) *skep.NodeInventory {
			time.Sleep(d)
			synctest.Wait()
			i, _ := collection.Inventories().Get(s.Store.Read(), state.InventoryID("a"))
			return i
		}
		request := func() {
			i := after(0)
			i.Requested++
			write(t, s, func(tx *store.Tx) error { return collection.Inventories().Put(tx, i) })
		}
		if i := after(0); len(i.GetReport().GetVolumes()) != 1 {
			t.Fatalf("got %v at the start", i)
		}
		if version := s.Store.Read().Version(); after(time.Hour) == nil || s.Store.Read().Version() != version {
			t.Error("an unchanged report was written again")
		}
		if request(); awaited(after(0)) {
			t.Error("a request was not answered at once")
		}

		failure.Store(new(model.Errorf(model.Unavailable, "its swarmd is down")))
		if request(); !awaited(after(patience - retryInterval)) {
			t.Error("gave up on a swarmd that may be restarting")
		}
		if i := after(2 * retryInterval); awaited(i) || i.Error == "" || i.Report == nil {
			t.Errorf("got %v, want a failure beside the last report", i)
		}
		if request(); awaited(after(0)) {
			t.Error("a second task waits for a swarmd that is known to be down")
		}
		if failure.Store(nil); after(pollInterval).Error != "" {
			t.Error("the failure outlasts its cause")
		}

		failure.Store(new(model.Errorf(model.Unimplemented, "its swarmd does not know this request")))
		if request(); awaited(after(0)) {
			t.Error("a task waits for an older swarmd")
		}
		write(t, s, func(tx *store.Tx) error { return tx.Remove(store.KindNode, "ad") })
		if i := after(0); i != nil {
			t.Errorf("got %v for an engine without swarmd", i)
		}
	})
}

func TestOnlyARequestThatNothingWaitsForIsRoutine(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var routine atomic.Bool
		s := newServer(t, new(atomic.Pointer[error]))
		answer := s.Ask
		s.Ask = func(ctx context.Context, m pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
			routine.Store(request.GetTakeInventory().GetRoutine())
			return answer(ctx, m, request)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = s.Run(ctx) })
		if synctest.Wait(); routine.Load() {
			t.Error("a new leader accepts an old listing")
		}
		time.Sleep(time.Minute)
		if synctest.Wait(); !routine.Load() {
			t.Error("an idle swarm asks for a new listing")
		}
		i, _ := collection.Inventories().Get(s.Store.Read(), state.InventoryID("a"))
		i.Requested++
		write(t, s, func(tx *store.Tx) error { return collection.Inventories().Put(tx, i) })
		if synctest.Wait(); routine.Load() {
			t.Error("a task would start on an old listing")
		}
	})
}

func TestUnpairedNodesMatterOnlyBesidePairedOnes(t *testing.T) {
	t.Parallel()
	plain := &api.Node{Id: "ad"}
	paired := pair.WithRecord(plain, pair.Record{Engine: "a"})
	joins := store.Change{Kind: store.KindNode, New: plain}
	c := &collector{Server: &Server{Store: store.NewLocal(store.Config{})}}
	if c.startDue(t.Context()); c.relevant(joins) {
		t.Error("a join starts a pass in a swarm without pairs")
	}
	if !c.relevant(store.Change{Kind: store.KindNode, Old: plain, New: paired}) ||
		!c.relevant(store.Change{Kind: store.KindNode, Old: paired, New: plain}) {
		t.Error("the beginning or the end of a pairing starts no pass")
	}
	c = &collector{Server: newServer(t, new(atomic.Pointer[error])), done: make(chan *poller, 1)}
	defer c.running.Wait()
	if c.startDue(t.Context()); !c.relevant(joins) {
		t.Error("a join starts no pass, although a machine is paired")
	}
}

func TestList(t *testing.T) {
	t.Parallel()
	s := newServer(t, new(atomic.Pointer[error]))
	write(t, s, func(tx *store.Tx) error { return tx.Create(&api.Node{Id: "b"}) })
	for _, c := range []*skep.VolumeClaim{
		{Volume: "gone", Source: "gone", Service: "db", Slot: 1, NodeId: "a", Hostname: "a", Seen: true, Doubt: skep.VolumeClaim_RESTORED},
		{Volume: "data", Source: "data", Service: "web", Slot: 2, NodeId: "b", Hostname: "b"},
	} {
		write(t, s, func(tx *store.Tx) error { return collection.VolumeClaims().Put(tx, c) })
	}
	r, err := s.ListLocalVolumes(t.Context(), &skep.ListLocalVolumesRequest{})
	var got []string
	for _, v := range r.GetVolumes() {
		got = append(got, fmt.Sprintf("%s %s %v %s %t", v.Name, v.Hostname, v.Users, v.State, v.Verified))
	}
	const want = "data a [container old] in use true; data b [web.2] idle false; gone a [db.1] missing true"
	if strings.Join(got, "; ") != want || len(r.Warnings) != 1 || err != nil {
		t.Errorf("got %q, %q and %v", got, r.GetWarnings(), err)
	}
}
