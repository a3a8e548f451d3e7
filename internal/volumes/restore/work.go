package restore

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/collection"
	"skep/internal/state/pair"
	"skep/internal/volumes/operation"
	"skep/model"
	"skep/store"
)

// Restorer runs the restores of a leader. All exported fields are required.
type Restorer struct {
	// Ask sends a request to the swarmd of a machine. An error continues a sentence about the node.
	Ask func(context.Context, pair.Machine, *skep.ManagerMessage) (*skep.NodeMessage, error)
	// UpdateService changes a spec without running a job again.
	UpdateService func(context.Context, *api.UpdateServiceRequest) error

	// failures holds the error of the latest attempt at a phase that is being repeated, by the ID of its restore.
	failures sync.Map
}

// work is the effect that does the work of one phase.
type work struct {
	*Restorer
	id    string
	phase skep.VolumeRestore_Phase
}

// Key implements loop.Effect.
func (w work) Key() (target, action string) { return "volume restore " + w.id, w.phase.String() }

// due returns the restore if it still needs w, or else nil.
func (w work) due(s *store.Snapshot) *skep.VolumeRestore {
	r, exists := collection.VolumeRestores().Get(s, state.VolumeRestoreID(w.id))
	if !exists || r.Phase != w.phase || r.PhaseDone || !r.Staged {
		return nil
	}
	return r
}

// Do implements loop.Effect. A failure that may pass is repeated until the loop gives the restore up.
func (w work) Do(ctx context.Context, st *store.Store) error {
	w.failures.Delete(w.id)
	r := w.due(st.Read())
	if r == nil {
		return nil
	}
	if _, unusable := operation.MachineOf(st.Read(), r.To); unusable != nil && w.phase != skep.VolumeRestore_PINNING {
		return nil // the loop asks again when the node is back
	}
	reply, failure := w.whileDue(ctx, st, r)
	lasting := slices.Contains([]model.Kind{model.Precondition, model.Unimplemented, model.Invalid}, model.KindOf(failure))
	if failure != nil && !lasting && w.due(st.Read()) != nil {
		w.failures.Store(w.id, failure.Error())
		return failure
	}
	return st.Update(ctx, func(tx *store.Tx) error {
		r := w.due(tx.Snapshot)
		switch {
		case r == nil:
			return nil
		case ended(r):
			r.Staged, r.Replaced = false, reply.GetReplaced()
		case failure != nil:
			end(r, failure.Error(), tx.Now())
		case r.Phase == skep.VolumeRestore_EXCHANGING:
			r.PhaseDone, r.VolumeIds = true, reply.GetVolumeIds()
		default:
			r.PhaseDone = true
		}
		return collection.VolumeRestores().Put(tx, r)
	})
}

// whileDue does the work, and interrupts it if the restore is given up.
func (w work) whileDue(ctx context.Context, st *store.Store, r *skep.VolumeRestore) (*skep.NodeBackupReply, error) {
	s := st.Read()
	if w.phase == skep.VolumeRestore_PINNING {
		return nil, w.pin(ctx, s, r)
	}
	machine, err := operation.MachineOf(s, r.To)
	if err != nil {
		return nil, err
	}
	request := &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_CLEAN, RestoreId: r.Id, Data: r.Data}
	switch w.phase {
	case skep.VolumeRestore_FETCHING:
		keys, _ := collection.BackupKeys().Get(s, state.BackupKeysKind)
		request.Action, request.Repository = skep.NodeBackupRequest_FETCH, keys.GetRepository()
	case skep.VolumeRestore_EXCHANGING:
		request.Action = skep.NodeBackupRequest_EXCHANGE
	}
	ctx, stop := operation.While(ctx, st, func(s *store.Snapshot) bool { return w.due(s) != nil })
	defer stop()
	reply, err := w.Ask(ctx, machine, &skep.ManagerMessage{Message: &skep.ManagerMessage_Backup{Backup: request}})
	if err == nil && reply.GetBackup() == nil {
		err = model.Errorf(model.Unknown, "its swarmd sent an invalid reply")
	}
	if err != nil {
		return nil, fmt.Errorf("node %s: %w", r.To.Hostname, err)
	}
	return reply.GetBackup(), nil
}

// pin has the services that were pinned to the former node follow the data.
func (w work) pin(ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore) error {
	for _, name := range r.Services {
		svc, _ := s.Services.Named(name)
		if spec := repinned(svc, r.From.GetNodeId(), r.To.NodeId); spec != nil {
			update := &api.UpdateServiceRequest{ServiceId: svc.Id, ServiceVersion: svc.Meta.Version, Spec: spec}
			if err := w.UpdateService(ctx, update); err != nil {
				return fmt.Errorf("service %s could not be pinned to node %s: %w", name, r.To.Hostname, err)
			}
		}
	}
	return nil
}
