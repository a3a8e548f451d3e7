package inventory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// The stack is upgraded and removed while the node hears nothing, and the leader changes before the node returns.
func TestSupersededImageDoesNotReturnWithItsNode(t *testing.T) {
	t.Parallel()
	for _, engine := range []api.NodeStatus_State{api.NodeStatus_READY, api.NodeStatus_DOWN} {
		synctest.Test(t, func(t *testing.T) {
			var silent, forgotten atomic.Bool
			s := newServer(t, new(atomic.Pointer[error]))
			s.Ask = func(_ context.Context, _ pair.Machine, request *skep.ManagerMessage) (*skep.NodeMessage, error) {
				if silent.Load() {
					return nil, model.Errorf(model.Unavailable, "its swarmd is down")
				}
				if slices.Contains(request.GetTakeInventory().GetSuperseded(), "shop_db") {
					forgotten.Store(true)
				}
				p := &skep.ComposePredecessor{Project: "shop", Service: "db"}
				if !forgotten.Load() {
					p.Tag, p.Digests = "db:1", []string{"old"}
				}
				report := &skep.VolumeReport{ComposePredecessors: []*skep.ComposePredecessor{p}}
				return &skep.NodeMessage{Message: &skep.NodeMessage_Inventory{Inventory: report}}, nil
			}
			expectOffer := func(when string, want bool) {
				t.Helper()
				time.Sleep(time.Minute)
				synctest.Wait()
				now := s.Store.Read()
				if found := claims.NewIndex(now).ComposePredecessors(now, "shop"); (len(found[0].Digests) > 0) != want {
					t.Errorf("with the engine %s, %s: got %v", engine, when, found)
				}
			}

			stop := runCollector(t, s)
			expectOffer("at the start", true)
			silent.Store(true)
			setEngineState(t, s, engine)
			expectOffer("before the first deploy", true)
			write(t, s, func(tx *store.Tx) error {
				return tx.Create(&api.Service{Id: "db", Spec: &api.ServiceSpec{
					Annotations: &api.Annotations{Name: "shop_db", Labels: map[string]string{model.StackLabel: "shop"}},
					Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "db:1@new"}}},
				}})
			})
			expectOffer("after the upgrade", false)
			write(t, s, func(tx *store.Tx) error { return tx.Remove(store.KindService, "db") })
			expectOffer("after the removal", false)
			stop()

			defer runCollector(t, s)()
			silent.Store(false)
			setEngineState(t, s, api.NodeStatus_READY)
			expectOffer("after the node's return", false)
			if left := claims.NewIndex(s.Store.Read()).Inventory("a").GetSuperseded(); !forgotten.Load() || len(left) > 0 {
				t.Errorf("with the engine %s: the node has forgotten the image: %t; the leader keeps %v", engine, forgotten.Load(), left)
			}
		})
	}
}

func runCollector(t *testing.T, s *Server) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func setEngineState(t *testing.T, s *Server, state api.NodeStatus_State) {
	t.Helper()
	write(t, s, func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get("a")
		n = proto.CloneOf(n)
		n.Status.State = state
		return tx.Update(n)
	})
}
