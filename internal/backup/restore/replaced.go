package restore

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// DiscardReplaced deletes a replaced copy from a node. The copy needs no record, which an earlier release may have dropped.
func (rs *Restorer) DiscardReplaced(ctx context.Context, at *skep.MoveEndpoint, name string) error {
	s := rs.Store.Read()
	if err := copyInUse(s, name); err != nil {
		return model.Errorf(model.Precondition, "nothing was deleted: %w", err)
	}
	request := &skep.NodeBackupRequest{Action: skep.NodeBackupRequest_DISCARD, Data: []*skep.NodeData{{Name: name}}}
	reply, err := rs.send(ctx, s, &skep.VolumeRestore{Id: name, To: at}, request) // requests with one ID interrupt each other
	if err != nil {
		return err
	}
	return rs.Store.Update(ctx, func(tx *store.Tx) error {
		for _, r := range collection.VolumeRestores().All(tx.Snapshot) {
			if r.To.NodeId == at.NodeId && slices.Contains(r.Replaced, name) {
				r.Replaced = slices.DeleteFunc(r.Replaced, func(kept string) bool { return kept == name })
				return collection.VolumeRestores().Put(tx, r)
			}
		}
		for _, m := range collection.VolumeMoves().All(tx.Snapshot) {
			if m.GetTo().GetNodeId() == at.NodeId && slices.Contains(m.Replaced, name) {
				m.Replaced = slices.DeleteFunc(m.Replaced, func(kept string) bool { return kept == name })
				return collection.VolumeMoves().Put(tx, m)
			}
		}
		if len(reply.Replaced) == 0 {
			return model.Errorf(model.NotFound, "node %s has no replaced copy %.200q: 'swarmctl volume restores' lists the copies", at.Hostname, name)
		}
		return nil
	})
}

// copyInUse returns an error if a restore or a service, even a stopped one, needs a replaced copy.
func copyInUse(s *store.Snapshot, name string) error {
	for _, r := range collection.VolumeRestores().All(s) {
		creates := strings.HasSuffix(name, state.ReplacedSuffix(r.Id))
		returnsTo := slices.ContainsFunc(r.Data, func(d *skep.NodeData) bool { return d.ReplacedCopy == name })
		if r.Staged && (creates || returnsTo) {
			return fmt.Errorf("%s is in use by a restore that has not finished: see 'swarmctl volume restores'", name)
		}
	}
	for svc := range s.Services.All() {
		for _, m := range svc.GetSpec().GetTask().GetContainer().GetMounts() {
			device := m.GetVolumeOptions().GetDriverConfig().GetOptions()["device"]
			if claims.Within(m.Source, name) || claims.Within(device, name) {
				return fmt.Errorf("%s is in use by service %s: first deploy that service with another mount, or remove it", name, store.NameOf(svc))
			}
		}
	}
	return nil
}

// neededForUndo reports whether r, or a restore that is undone together with it, keeps copies.
func neededForUndo(s *store.Snapshot, r *skep.VolumeRestore) bool {
	return keepsCopies(s, r) || peer(s, r, func(o *skep.VolumeRestore) bool { return keepsCopies(s, o) }) != nil
}

// keepsCopies reports whether a node may still have a copy that r has replaced. No report shows a folder.
func keepsCopies(s *store.Snapshot, r *skep.VolumeRestore) bool {
	if len(supersededBy(s, r)) > 0 {
		return true
	}
	n, exists := s.Nodes.Get(r.To.NodeId)
	if !exists || len(r.Replaced) == 0 {
		return false
	}
	x := claims.NewIndex(s)
	return !x.Reports(n) || slices.ContainsFunc(r.Replaced, func(name string) bool { return path.IsAbs(name) || x.Volume(n.Id, name) != nil })
}
