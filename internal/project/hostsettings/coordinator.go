package hostsettings

import (
	"context"
	"log/slog"

	"skep/api"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/swarmds"
)

// Coordinator takes the tasks with host settings through their steps. All fields are required.
type Coordinator struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
}

// Run works until ctx is done. Only the leader runs it.
func (c *Coordinator) Run(ctx context.Context) error {
	swarmds.Runner{
		Store:         c.Store,
		Keys:          []store.Key{store.KindKey(store.KindTask), store.KindKey(store.KindService), store.KindKey(store.KindNode)},
		Concerns:      concernsCoordinator,
		Follow:        c.follow,
		BeforeWake:    c.tidy,
		RetryInterval: retryInterval,
	}.Run(ctx)
	return nil
}

func (c *Coordinator) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	m := &machine{Coordinator: c, id: nodeID, steps: newSteps()}
	m.run(ctx, wake)
}

func concernsCoordinator(c store.Change) bool {
	for _, object := range []store.Object{c.Old, c.New} {
		switch o := object.(type) {
		case *api.Node:
			if pair.PartnerID(o) != "" {
				return true
			}
		case *api.Service:
			if state.PreparedBySwarmd(o.GetSpec().GetTask()) {
				return true
			}
		case *api.Task:
			if state.PreparedBySwarmd(o.GetSpec()) || state.AttachedFor(o) != "" {
				return true
			}
		}
	}
	return false
}

// tidy makes the changes for which a node's swarmd is not needed. It reports whether they were stored.
func (c *Coordinator) tidy(ctx context.Context, s *store.Snapshot, nodeID string) (stored bool) {
	stored = true
	for seen := range s.TasksOn(nodeID) {
		if !isSpent(s, seen) && !hasLostOwner(s, seen) {
			continue
		}
		stored = c.write(ctx, func(tx *store.Tx) error {
			switch t, _ := tx.Tasks.Get(seen.GetId()); {
			case isSpent(tx.Snapshot, t):
				return tx.Delete(t)
			case hasLostOwner(tx.Snapshot, t):
				return tx.Update(stoppedWithOwner(t))
			}
			return nil
		}) && stored
	}
	return stored
}

// write logs a failure, and reports whether there was none.
func (c *Coordinator) write(ctx context.Context, f func(*store.Tx) error) bool {
	err := c.Store.Update(ctx, f)
	if err != nil && ctx.Err() == nil {
		c.Log.WarnContext(ctx, "failed to store a step of a task with host settings; retrying", slog.Any("error", err))
	}
	return err == nil
}
