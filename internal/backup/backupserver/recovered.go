package backupserver

import (
	"context"

	"skep/api/skep"
	"skep/internal/backup/restic"
	"skep/store"
	"skep/store/collection"
)

// UseRepository gives a restored swarm the location and the credentials with which its state was just read. Those in
// the state may have been revoked since, and the repository may have moved.
func UseRepository(ctx context.Context, st *store.Store, repository *skep.BackupRepository) error {
	return (&Leader{Store: st}).editPlan(ctx, func(tx *store.Tx, plan *skep.BackupPlan) error {
		keys, err := Keys(tx.Snapshot)
		if err != nil {
			return err
		}
		keys.Repository = repository
		plan.Location = restic.WithoutPassword(repository.Location)
		return collection.BackupKeys().Put(tx, keys)
	})
}
