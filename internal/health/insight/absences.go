package insight

import (
	"context"
	"sync/atomic"
	"time"

	"skep/api"
	"skep/internal/health/problem"
	"skep/store"
)

// absences follows which nodes go down. It is driven by changes, so it misses no short absence and costs nothing
// while the nodes stay up. The zero value is ready for use.
type absences struct {
	// byNode is never modified. It omits the nodes that are up and calm.
	byNode atomic.Pointer[map[string]problem.FlapHistory]
}

// isAbsent leaves out drained nodes, which are restarted on purpose. n may be nil.
func isAbsent(n *api.Node) bool {
	return n.GetStatus().GetState() == api.NodeStatus_DOWN && n.GetSpec().GetAvailability() != api.NodeSpec_DRAIN
}

func (a *absences) histories() map[string]problem.FlapHistory {
	if byNode := a.byNode.Load(); byNode != nil {
		return *byNode
	}
	return nil
}

// follow records the changes of nodes until ctx is done, and then forgets them.
func (a *absences) follow(ctx context.Context, s *store.Store, now func() time.Time) {
	defer a.byNode.Store(nil)
	_, changes := s.SubscribeWhere(func(c store.Change) bool {
		old, _ := c.Old.(*api.Node)
		n, _ := c.New.(*api.Node)
		return isAbsent(old) != isAbsent(n)
	}, 1, store.KindKey(store.KindNode))
	defer changes.Close()
	for {
		a.observe(changes.Resync(), now())
		select {
		case <-ctx.Done():
			return
		case <-changes.Ready():
		}
	}
}

func (a *absences) observe(s *store.Snapshot, now time.Time) {
	before, byNode := a.histories(), map[string]problem.FlapHistory{}
	for n := range s.Nodes.All() {
		h := before[n.GetId()]
		if h.Observe(isAbsent(n), now); h.Present || !h.IsCalm(now) {
			byNode[n.GetId()] = h
		}
	}
	a.byNode.Store(&byNode)
}
