package pairingserver

import (
	"context"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// adopt pairs a restored manager with the engine of the worker on whose machine it runs, and removes that worker's
// swarmd. The engine cannot show a challenge yet, because it looks for the lost manager. So it gets none of a
// manager's privileges until the caller has proved the pairing in the usual way.
func (s *Server) adopt(ctx context.Context, engineID string) error {
	var former pair.Machine
	err := s.Store.Update(ctx, func(tx *store.Tx) error {
		swarmd, err := callerNode(ctx, tx.Snapshot)
		if err != nil {
			return err
		}
		if !calledByManager(ctx, swarmd) {
			return model.Errorf(model.Denied, "only a manager can adopt the engine of a worker")
		}
		engine, err := findEngine(tx.Snapshot, engineID)
		if err != nil {
			return err
		}
		former = pair.MachineOf(tx.Nodes.Get, engine)
		if former.Swarmd.GetId() == swarmd.GetId() {
			former = pair.Machine{}
			return nil
		}
		if !isWorker(former.Swarmd) {
			return model.Errorf(model.Denied, "the engine (node %s) is paired with another manager", engine.GetId())
		}
		// The machine may have been removed after the backup, but the operator has chosen it for the manager.
		if _, err := collection.Readmit(tx, engine); err != nil {
			return err
		}
		return updateAll(tx, adoption(tx.Snapshot, swarmd, engine))
	})
	if err != nil || !former.Paired() {
		return err
	}
	return s.RemoveNode(ctx, former.Swarmd.GetId())
}

// adoption returns the writes of an adoption. The pair has the engine's labels and availability, because those of
// the swarmd describe the lost machine.
func adoption(s *store.Snapshot, swarmd, engine *api.Node) []store.Object {
	record := pair.RecordOf(engine)
	record.Swarmd = swarmd.GetId()
	record.Manager, record.Redirect = false, pair.Redirect{}
	manager := pair.WithSpec(pair.WithRecord(swarmd, pair.Record{Engine: engine.GetId()}), engine.GetSpec())
	manager.Spec.DesiredRole = api.NodeRole_MANAGER
	writes := append(unlinkPartner(s, swarmd), unlinkPartner(s, engine)...)
	writes = append(writes, setRecord(s, engine, record)...)
	return append(writes, manager)
}
