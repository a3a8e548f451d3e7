package rotator

import (
	"slices"

	"skep/api"
	"skep/model"
	"skep/store"
)

// DemoteExcept makes every node a worker, except those in keep. It does not change raft
// membership: it is for disaster recovery, where the other managers have already been removed.
func DemoteExcept(tx *store.Tx, keep ...string) error {
	for _, n := range slices.Collect(tx.Nodes.All()) {
		if slices.Contains(keep, n.GetId()) || n.GetRole() != api.NodeRole_MANAGER && n.GetSpec().GetDesiredRole() != api.NodeRole_MANAGER {
			continue
		}
		worker := model.Shallow(n)
		worker.Role, worker.Spec = api.NodeRole_WORKER, model.Shallow(n.GetSpec())
		worker.Spec.DesiredRole = api.NodeRole_WORKER
		if err := tx.Update(worker); err != nil {
			return err
		}
	}
	return nil
}
