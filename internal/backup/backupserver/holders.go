package backupserver

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/state/pair"
	"skep/store"
	"skep/store/swarmds"
)

// RecordingHolders returns an ask that first adds a machine to the plan's key holders, if the request has the credentials.
func RecordingHolders(st *store.Store, ask swarmds.Ask) swarmds.Ask {
	return func(ctx context.Context, m pair.Machine, message *skep.ManagerMessage) (*skep.NodeMessage, error) {
		if message.GetBackup().GetRepository() != nil {
			if err := (&Leader{Store: st}).recordHolders(ctx, m); err != nil {
				return nil, err
			}
		}
		return ask(ctx, m, message)
	}
}

// RecordManagers adds each new manager to the plan's key holders, until ctx is done.
func (l *Leader) RecordManagers(ctx context.Context) error {
	_, promotions := l.Store.SubscribeWhere(func(c store.Change) bool {
		before, _ := c.Old.(*api.Node)
		after, _ := c.New.(*api.Node)
		return after.GetRole() == api.NodeRole_MANAGER && before.GetRole() != api.NodeRole_MANAGER
	}, 1, store.KindKey(store.KindNode))
	defer promotions.Close()
	for {
		promotions.Resync()
		var retry <-chan time.Time
		if err := l.recordHolders(ctx); err != nil && ctx.Err() == nil {
			l.Log.WarnContext(ctx, "failed to record which nodes have the credentials of the backups", slog.Any("error", err))
			retry = time.After(time.Minute)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-retry:
		case <-promotions.Ready():
		}
	}
}

// recordHolders writes only if the key holders change.
func (l *Leader) recordHolders(ctx context.Context, added ...pair.Machine) error {
	s := l.Store.Read()
	if plan := coverage.Plan(s); plan == nil || slices.Equal(plan.KeyHolders, holders(s, added)) {
		return nil
	}
	return l.editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		plan.KeyHolders = holders(tx.Snapshot, added)
		return nil
	})
}

// holders returns the sorted IDs of the nodes that have had the credentials: those that the stored plan knows of, the
// managers, and some more. Both nodes of a pair are listed.
func holders(s *store.Snapshot, added []pair.Machine) (ids []string) {
	plan := coverage.Plan(s)
	for m := range pair.Machines(s.Nodes.Get, s.Nodes.All()) {
		isAdded := slices.ContainsFunc(added, func(a pair.Machine) bool { return a.Swarmd.GetId() == m.Swarmd.GetId() })
		if isAdded || isManager(m) || hadKeys(plan, m) {
			ids = append(ids, m.Engine.GetId(), m.Swarmd.GetId())
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// hadKeys reports whether a machine has had the credentials according to a plan, which may be nil.
func hadKeys(plan *skep.BackupPlan, m pair.Machine) bool {
	if plan != nil && len(plan.KeyHolders) == 0 { // release 0.4.0 sent them to every paired machine
		return m.Paired()
	}
	return slices.Contains(plan.GetKeyHolders(), m.Engine.GetId()) || slices.Contains(plan.GetKeyHolders(), m.Swarmd.GetId())
}
