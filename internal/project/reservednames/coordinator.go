package reservednames

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/swarmds"
)

const (
	// RenewInterval is how often a node gets its list again, because it does not store it.
	RenewInterval = time.Minute
	retryInterval = 5 * time.Second
	sendTimeout   = 20 * time.Second
	// changePause keeps a deploy of many services from causing a pass for each change.
	changePause = 100 * time.Millisecond
)

// Coordinator tells the paired nodes which names to reserve. All exported fields are required.
type Coordinator struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger

	mu    sync.Mutex
	nodes map[string]*node // by the engine's node ID
}

// node is what the Coordinator knows about one machine.
type node struct {
	// sending is held from reading the store until the reply, so that no list overtakes a newer one.
	sending sync.Mutex
	// confirmed is the list that the node has applied at confirmedAt, or nil if that is unknown.
	confirmed   *skep.NodeReserveNames
	confirmedAt time.Time
	// projects holds those for which the node may have a placeholder.
	projects map[string]bool
}

// Run works until ctx is done. Only the leader runs it.
func (c *Coordinator) Run(ctx context.Context) error {
	c.mu.Lock()
	c.nodes = nil // another manager may have led since
	c.mu.Unlock()
	swarmds.Runner{
		Store:       c.Store,
		Keys:        []store.Key{store.KindKey(store.KindTask), store.KindKey(store.KindService), store.KindKey(store.KindNode)},
		Concerns:    concernsCoordinator,
		ChangePause: changePause,
		Follow:      c.follow,
	}.Run(ctx)
	return nil
}

func concernsCoordinator(c store.Change) bool {
	switch o := c.New.(type) {
	case *api.Node:
		return pair.EngineID(o) != "" // a paired swarmd
	case *api.Service:
		return state.IsProject(o.GetSpec())
	case *api.Task:
		old, _ := c.Old.(*api.Task)
		return o.GetNodeId() != old.GetNodeId() && len(o.GetSpec().GetContainer().GetMounts()) > 0
	}
	_, isTask := c.Old.(*api.Task)
	return !isTask // a service or a node was removed
}

// follow keeps one node up to date, until ctx is done.
func (c *Coordinator) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-due:
		case <-wake:
		}
		next, err := c.send(ctx, nodeID)
		if err != nil {
			c.Log.DebugContext(ctx, "failed to tell a node which container names to reserve", slog.String("node.id", nodeID), slog.Any("error", err))
			next = retryInterval
		}
		due = nil
		if next > 0 {
			due = time.After(next)
		}
	}
}

// Release brings the nodes up to date after the services of a stack were removed. It returns the names of those that may
// still have a placeholder of that stack.
func (c *Coordinator) Release(ctx context.Context, stack string) (remaining []string) {
	s := c.Store.Read()
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		if !m.Paired() {
			continue
		}
		if _, err := c.send(ctx, m.Engine.GetId()); err != nil && c.node(m.Engine.GetId()).mayReserveFor(stack) {
			remaining = append(remaining, state.NodeName(m.Engine))
		}
	}
	slices.Sort(remaining)
	return remaining
}

func (c *Coordinator) node(id string) *node {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes == nil {
		c.nodes = map[string]*node{}
	}
	if c.nodes[id] == nil {
		c.nodes[id] = &node{projects: map[string]bool{}}
	}
	return c.nodes[id]
}

func (n *node) mayReserveFor(project string) bool {
	n.sending.Lock()
	defer n.sending.Unlock()
	return n.projects[project]
}

// send gives a node its list, unless it has that already. It returns when to renew the list, or 0 if it is empty.
func (c *Coordinator) send(ctx context.Context, nodeID string) (renewIn time.Duration, _ error) {
	n := c.node(nodeID)
	n.sending.Lock()
	defer n.sending.Unlock()
	s := c.Store.Read()
	engine, _ := s.Nodes.Get(nodeID)
	m := pair.MachineOf(s.Nodes.Get, engine)
	if engine == nil || !m.Paired() {
		n.confirmed = nil
		return 0, nil
	}
	list := &skep.NodeReserveNames{Reservations: byNode(s)[nodeID]}
	if n.confirmed != nil && proto.Equal(n.confirmed, list) {
		if len(list.Reservations) == 0 {
			return 0, nil
		}
		if left := RenewInterval - time.Since(n.confirmedAt); left > 0 {
			return left, nil
		}
	}
	n.confirmed = nil
	n.addProjects(list)
	if err := c.ask(ctx, m, list); err != nil {
		return 0, err
	}
	clear(n.projects)
	n.addProjects(list)
	n.confirmed, n.confirmedAt = list, time.Now()
	return RenewInterval, nil
}

func (n *node) addProjects(list *skep.NodeReserveNames) {
	for _, r := range list.GetReservations() {
		n.projects[r.GetProject()] = true
	}
}

func (c *Coordinator) ask(ctx context.Context, m pair.Machine, list *skep.NodeReserveNames) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	_, err := c.Ask(ctx, m, &skep.ManagerMessage{Message: &skep.ManagerMessage_ReserveNames{ReserveNames: list}})
	if model.KindOf(err) == model.Unimplemented { // release 0.10.0 or earlier, which has no placeholders
		return nil
	}
	return err
}
