package dispatcher

import (
	"context"
	"slices"

	"skep/api"
	"skep/internal/data/fencing"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// noteEngineRestart marks the started tasks of a Docker Engine that has just started as
// reconnected, as if their node had been down. The engine stopped their containers when it shut
// down, but reports ordinary exits, which a restart policy would otherwise judge. swarmd needs
// none of this, because it reports such tasks as SHUTDOWN. The replicas that 'docker stop' has kept stopped start too.
func (d *Dispatcher) noteEngineRestart(ctx context.Context, nodeID string, request *api.SessionRequest) error {
	snapshot := d.store.Read()
	node, _ := snapshot.Nodes.Get(nodeID)
	if !model.BuildsOverlays(node) || !justStarted(request) {
		return nil
	}
	if err := d.endStopping(ctx, node); err != nil {
		return err
	}
	if err := fencing.EndHoldsAfterRestart(ctx, d.store, nodeID); err != nil {
		return err
	}
	var started []string
	for t := range snapshot.TasksOn(nodeID) {
		if wasRunning(t) {
			started = append(started, t.GetId())
		}
	}
	for batch := range slices.Chunk(started, batchSize) {
		if err := d.markReconnected(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// markReconnected marks tasks in one transaction, and bisects it if it is too large.
func (d *Dispatcher) markReconnected(ctx context.Context, ids []string) error {
	err := d.store.Update(ctx, func(tx *store.Tx) error {
		for _, id := range ids {
			t, ok := tx.Tasks.Get(id)
			if !ok || !wasRunning(t) {
				continue
			}
			t = model.Shallow(t)
			state.SetDisconnected(t, false, tx.Now())
			if err := tx.Update(t); err != nil {
				return err
			}
		}
		return nil
	})
	switch half := len(ids) / 2; {
	case model.KindOf(err) != model.Exhausted:
		return err
	case half == 0:
		return nil // a task without room for the mark must not keep its node from registering
	default:
		if err := d.markReconnected(ctx, ids[:half]); err != nil {
			return err
		}
		return d.markReconnected(ctx, ids[half:])
	}
}

// wasRunning reports whether t had been started and should still run. It excludes the tasks of a
// node that was down, which the orchestrator marks itself.
func wasRunning(t *api.Task) bool {
	status := t.GetStatus().GetState()
	started := status == api.TaskState_STARTING || status == api.TaskState_RUNNING
	return started && model.Wanted(t.GetDesiredState()) && !state.MarkedDisconnected(t)
}

// justStarted reports whether request is an engine's first since it started. One that merely
// reconnects, as after a leader change, names its last session.
func justStarted(request *api.SessionRequest) bool { return request.GetSessionId() == "" }
