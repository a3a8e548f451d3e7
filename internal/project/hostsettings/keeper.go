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

// Keeper takes the tasks with host settings through their steps. All fields are required.
type Keeper struct {
	Store *store.Store
	Ask   swarmds.Ask
	Log   *slog.Logger
}

// Run works until ctx is done. Only the leader runs it.
func (k *Keeper) Run(ctx context.Context) error {
	swarmds.Runner{
		Store:         k.Store,
		Keys:          []store.Key{store.KindKey(store.KindTask), store.KindKey(store.KindService), store.KindKey(store.KindNode)},
		Concerns:      concernsKeeper,
		Follow:        k.follow,
		BeforeWake:    k.tidy,
		RetryInterval: retryInterval,
	}.Run(ctx)
	return nil
}

func (k *Keeper) follow(ctx context.Context, nodeID string, wake <-chan struct{}) {
	m := &machine{Keeper: k, id: nodeID, steps: newSteps()}
	m.run(ctx, wake)
}

func concernsKeeper(c store.Change) bool {
	for _, object := range []store.Object{c.Old, c.New} {
		switch o := object.(type) {
		case *api.Node:
			if pair.PartnerID(o) != "" {
				return true
			}
		case *api.Service:
			if state.HasHostSettings(o.GetSpec().GetTask()) {
				return true
			}
		case *api.Task:
			if state.HasHostSettings(o.GetSpec()) || state.AttachedFor(o) != "" {
				return true
			}
		}
	}
	return false
}

// tidy makes the changes for which a node's swarmd is not needed. It reports whether they were stored.
func (k *Keeper) tidy(ctx context.Context, s *store.Snapshot, nodeID string) (stored bool) {
	stored = true
	for seen := range s.TasksOn(nodeID) {
		if !isSpent(s, seen) && !hasLostOwner(s, seen) {
			continue
		}
		stored = k.write(ctx, func(tx *store.Tx) error {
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
func (k *Keeper) write(ctx context.Context, f func(*store.Tx) error) bool {
	err := k.Store.Update(ctx, f)
	if err != nil && ctx.Err() == nil {
		k.Log.WarnContext(ctx, "failed to store a step of a task with host settings; retrying", slog.Any("error", err))
	}
	return err == nil
}
