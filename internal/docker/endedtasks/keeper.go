package endedtasks

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
	"skep/store"
)

// Keeper sends the orders to the paired machines, and stores their replies. All exported fields are required.
type Keeper struct {
	Store *store.Store
	// Ask sends a request to the swarmd of a machine and returns its reply.
	Ask func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
	Log *slog.Logger

	// anyMachine keeps a swarm without pairs from paying for each change of a task.
	anyMachine atomic.Bool
}

// Run works until ctx is done. Only the leader runs it. Each machine has a goroutine, so that one which hangs delays no other.
func (k *Keeper) Run(ctx context.Context) error {
	s, changes := k.Store.SubscribeWhere(k.concerns, 1, store.KindKey(store.KindTask), store.KindKey(store.KindNode))
	defer changes.Close()
	machines := map[string]*machine{} // by the engine's node ID
	var running sync.WaitGroup
	defer running.Wait()
	for {
		for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
			id := m.Engine.GetId()
			if !m.Paired() || machines[id] != nil {
				continue
			}
			k.anyMachine.Store(true)
			machineCtx, stop := context.WithCancel(ctx)
			added := &machine{Keeper: k, id: id, wake: make(chan struct{}, 1), stop: stop}
			machines[id] = added
			running.Go(func() { added.run(machineCtx) })
		}
		for id, m := range machines {
			if _, exists := s.Nodes.Get(id); !exists {
				m.stop()
				delete(machines, id)
				continue
			}
			select {
			case m.wake <- struct{}{}:
			default:
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changes.Ready():
		}
		s = changes.Resync()
	}
}

// concerns reports whether a change can alter the machines or their orders.
func (k *Keeper) concerns(c store.Change) bool {
	if n, isNode := cmp.Or(c.New, c.Old).(*api.Node); isNode {
		// Pairing writes both halves together, and the swarmd is the one that is not listed.
		return k.anyMachine.Load() || !pair.Listed(n)
	}
	if !k.anyMachine.Load() {
		return false
	}
	prev, _ := c.Old.(*api.Task)
	cur, _ := c.New.(*api.Task)
	if prev == nil || cur == nil || hasEnded(cur) {
		return true
	}
	return prev.GetDesiredState() != cur.GetDesiredState() || prev.GetNodeId() != cur.GetNodeId()
}
