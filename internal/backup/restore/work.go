package restore

import (
	"context"
	"slices"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/transfer"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
	"skep/store/swarmds"
)

// Restorer runs the restores of a leader. All exported fields are required.
type Restorer struct {
	Store *store.Store
	Ask   swarmds.Ask
	// Audit records that a command runs in a task.
	Audit         func(ctx context.Context, action, detail string)
	CreateService func(context.Context, *api.CreateServiceRequest) (*api.CreateServiceResponse, error)
	// RevertedService returns a service as the running rollback of its stack is going to write it.
	RevertedService func(ctx context.Context, stack, name string) (*api.Service, error)

	tracker transfer.Tracker
}

// retries repeats a failure that may pass until the loop gives the restore up.
func retries(_ *skep.VolumeRestore, failure error, _ int) bool { return !transfer.Lasting(failure) }

// perform does the work of the phase of r.
func (rs *Restorer) perform(ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore) (func(*skep.VolumeRestore), error) {
	phaseDone := func(r *skep.VolumeRestore) { r.PhaseDone = true }
	if isReturn(r) {
		if ended(r) { // nothing was staged or exchanged
			return func(r *skep.VolumeRestore) { r.AbandonedCopies = false }, nil
		}
		return phaseDone, rs.checkFormerCopies(ctx, s, r)
	}
	switch r.Phase {
	case skep.VolumeRestore_FETCHING:
		return phaseDone, rs.fetch(ctx, s, r)
	case skep.VolumeRestore_EXCHANGING:
		reply, err := rs.ask(ctx, s, r, skep.NodeBackupRequest_EXCHANGE)
		return func(r *skep.VolumeRestore) {
			r.PhaseDone = true
			r.VolumeIds = reply.GetVolumeIds()
		}, err
	default:
		return rs.clean(ctx, s, r)
	}
}

// clean removes what a restore that has ended has left on its destination.
func (rs *Restorer) clean(ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore) (func(*skep.VolumeRestore), error) {
	if undoable(s, r) {
		reply, err := rs.ask(ctx, s, r, skep.NodeBackupRequest_UNDO)
		refused := err != nil && transfer.Lasting(err)
		if !refused { // an older swarmd refuses too
			return func(r *skep.VolumeRestore) {
				r.AbandonedCopies = false
				r.Replaced = reply.GetReplaced() // what could not be put back, because the volume is gone
			}, err
		}
	}
	reply, err := rs.ask(ctx, s, r, skep.NodeBackupRequest_CLEAN)
	return func(r *skep.VolumeRestore) {
		if r.Undoes != "" && !r.Restored { // the copies still belong to the earlier restore
			return
		}
		r.Replaced = reply.GetReplaced()
		if r.From == nil || inPlace(r) { // on another node, the services never used what was replaced
			r.ReplacedCopies = reply.GetReplacedCopies()
		}
	}, err
}

// ask has the destination of r act on all of its data.
func (rs *Restorer) ask(
	ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore, action skep.NodeBackupRequest_Action,
) (*skep.NodeBackupReply, error) {
	return rs.send(ctx, s, r, &skep.NodeBackupRequest{Action: action, Data: r.Data})
}

// send sends a request to the destination of r, with the credentials of the repository if it needs them.
func (rs *Restorer) send(
	ctx context.Context, s *store.Snapshot, r *skep.VolumeRestore, request *skep.NodeBackupRequest,
) (*skep.NodeBackupReply, error) {
	request.RestoreId = r.Id
	request.OfRollback = r.OfRollback
	downloads := request.Action == skep.NodeBackupRequest_FETCH || request.Action == skep.NodeBackupRequest_LOAD
	if downloads && slices.ContainsFunc(request.Data, func(d *skep.NodeData) bool { return d.Snapshot.GetId() != "" }) {
		keys, _ := collection.BackupKeys().Get(s, state.BackupKeysKind)
		request.Repository = keys.GetRepository()
	}
	message := &skep.ManagerMessage{Message: &skep.ManagerMessage_Backup{Backup: request}}
	return transfer.Ask(ctx, s, rs.Ask, r.To, message, (*skep.NodeMessage).GetBackup)
}
