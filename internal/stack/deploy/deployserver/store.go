package deployserver

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/apply"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/revision"
)

const (
	// keptDeploys is how many ended deploys of a stack keep their outcome, for clients that ask late.
	keptDeploys = 10
	// sweepBatch limits the removals of one transaction.
	sweepBatch = 100
)

// overtaken reports whether a client has run a deploy of the stack itself since d began.
func overtaken(s *store.Snapshot, d *skep.StackDeploy) bool {
	newest := revision.Newest(revision.List(s, d.Stack))
	_, byLeader := s.Resources.Get(state.DeployID(d.Stack, newest.GetRecordId()))
	if newest.GetRecordId() == undoID(d) { // the leader has died before it stored that undo
		return false
	}
	return newest != nil && !byLeader && newest.Time.AsTime().After(d.StartedAt.AsTime())
}

// owns reports whether a return point belongs to a deploy.
func owns(d *skep.StackDeploy, p *skep.ReturnPoint) bool {
	return p.Stack == d.Stack && (p.DeployId == d.Id || slices.Contains(d.Inherited, p.Service))
}

func pointsOf(s *store.Snapshot, d *skep.StackDeploy) []*skep.ReturnPoint {
	return slices.DeleteFunc(collection.ReturnPoints().All(s), func(p *skep.ReturnPoint) bool { return !owns(d, p) })
}

// pointsToUndo returns the return points of d. It omits the services that d has only restarted or given registry
// credentials.
func pointsToUndo(s *store.Snapshot, d *skep.StackDeploy) []*skep.ReturnPoint {
	touched := deploy.Touched(d)
	return slices.DeleteFunc(pointsOf(s, d), func(p *skep.ReturnPoint) bool { return !touched[p.Service] })
}

// writeFiles stores the stack of a deploy, and sets the number of its pieces.
func writeFiles(ctx context.Context, to *store.Store, d *skep.StackDeploy, r *apply.Request) error {
	options := &skep.StackPart{Part: &skep.StackPart_Options{Options: r.Options}}
	return collection.PutDeployFiles(ctx, to, d, slices.Concat([]*skep.StackPart{options}, r.Parts))
}

func readFiles(s *store.Snapshot, d *skep.StackDeploy) (*apply.Request, error) {
	parts, err := collection.DeployFiles(s, d)
	if err != nil {
		return nil, err
	}
	return apply.RequestOf(parts[0].GetOptions(), parts[1:])
}

// hasEnded reports whether a deploy has ended since the last sweep.
func (l *Leader) hasEnded() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(l.runs)), func(r *run) bool { return !r.active() && r.request != nil })
}

// sweep removes the files, return points and pull jobs that no running deploy needs, and the oldest ended deploys.
func (l *Leader) sweep(ctx context.Context) error {
	if err := l.removePulls(ctx, nil); err != nil {
		return err
	}
	for len(unneeded(l.planner.Store.Read())) > 0 {
		err := l.planner.Store.Update(ctx, func(tx *store.Tx) error {
			ids := unneeded(tx.Snapshot) // unlike Read, this includes a deploy that has yet to commit
			for _, id := range ids[:min(len(ids), sweepBatch)] {
				if err := tx.Remove(store.KindResource, id); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	s := l.planner.Store.Read()
	for id, r := range l.runs {
		if _, exists := s.Resources.Get(id); !exists {
			delete(l.runs, id)
		} else if !r.active() {
			r.Run, r.request = nil, nil
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.reports, func(id string, _ report) bool { return l.runs[id] == nil || !l.runs[id].active() })
	return nil
}

func unneeded(s *store.Snapshot) (ids []string) {
	stored := slices.SortedFunc(s.ResourcesOf(state.DeployKind), func(a, b *api.Resource) int { // the last to end first
		return cmp.Compare(b.GetMeta().GetVersion().GetIndex(), a.GetMeta().GetVersion().GetIndex())
	})
	var running []*skep.StackDeploy
	type series struct { // restarts must not push out what the next deploy needs to know
		stack     string
		operation skep.StackDeploy_Operation
	}
	ended, pieces := map[series]int{}, map[string]bool{}
	for _, r := range stored {
		switch d, ok := state.DeployOf(r); {
		case !ok:
		case d.Phase != skep.StackDeploy_ENDED:
			running = append(running, d)
			for i := range d.Pieces {
				pieces[state.DeployPieceID(d, i)] = true
			}
		default:
			of := series{d.Stack, d.Operation}
			if ended[of]++; ended[of] > keptDeploys {
				ids = append(ids, r.Id)
			}
		}
	}
	for _, b := range collection.DataRollbacks().All(s) {
		for i := range b.Pieces {
			pieces[state.DeployPieceID(rollbackFilesKey(b), i)] = b.Phase != skep.DataRollback_ENDED
		}
	}
	for _, u := range collection.UnattendedUpdates().All(s) {
		for i := range u.Pieces {
			pieces[state.DeployPieceID(updateFilesKey(u), i)] = u.Phase != skep.UnattendedUpdate_ENDED
		}
	}
	for r := range s.ResourcesOf(state.DeployFilesKind) {
		if !pieces[r.Id] {
			ids = append(ids, r.Id)
		}
	}
	for r := range s.ResourcesOf(state.DeployReturnKind) {
		if p, ok := state.ReturnPointOf(r); ok && !slices.ContainsFunc(running, func(d *skep.StackDeploy) bool { return owns(d, p) }) {
			ids = append(ids, r.Id)
		}
	}
	return ids
}

// Forget removes the deploys of a stack. Those that are running end without an undo.
func (l *Leader) Forget(ctx context.Context, stack string) error {
	return l.deployLock.do(ctx, func() error {
		if err := l.closeForRemoval(ctx, stack, "the stack was removed"); err != nil {
			return err
		}
		return l.planner.Store.Update(ctx, func(tx *store.Tx) error {
			if _, err := collection.UnattendedUpdates().Remove(tx, state.UnattendedUpdateID(stack)); err != nil {
				return err
			}
			if _, err := collection.DataRollbacks().Remove(tx, state.DataRollbackID(stack)); err != nil {
				return err
			}
			for _, d := range lookup.DeploysOf(tx.Snapshot, stack) {
				if err := tx.Remove(store.KindResource, state.DeployID(stack, d.Id)); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// closeForRemoval ends the rollback with data and the unattended update of a stack, if any is running.
func (l *Leader) closeForRemoval(ctx context.Context, stack, cause string) error {
	if err := l.planner.Store.Update(ctx, func(tx *store.Tx) error { return closeDataRollback(tx, stack, cause) }); err != nil {
		return err
	}
	return l.closeUpdate(ctx, stack, cause)
}

// CloseDeploys ends every stored deploy, rollback with data and unattended update after a restore of the swarm. It neither
// continues nor undoes them, because the restored state may be much older than what the nodes run.
//
// It starts the services that an unattended update has stopped, unless the update's rollback with data was past PREPARING.
// Such a stack stays stopped, because its specs may not match its data.
func CloseDeploys(ctx context.Context, in *store.Store) error {
	for _, b := range collection.DataRollbacks().All(in.Read()) {
		if err := in.Update(ctx, func(tx *store.Tx) error { return closeDataRollback(tx, b.Stack, "the swarm was restored") }); err != nil {
			return err
		}
	}
	for _, d := range collection.Deploys().All(in.Read()) {
		if d.Phase == skep.StackDeploy_ENDED {
			continue
		}
		deploy.Abandon(d, "the swarm was restored, so the deploy was neither continued nor undone")
		if err := in.Update(ctx, func(tx *store.Tx) error { return putDeploy(tx, d) }); err != nil {
			return err
		}
	}
	for _, u := range collection.UnattendedUpdates().All(in.Read()) {
		if err := abandonUpdate(ctx, in, u, "the swarm was restored"); err != nil {
			return err
		}
	}
	return nil
}
