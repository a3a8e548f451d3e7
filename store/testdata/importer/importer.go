// Package importer uses the store as most packages do.
package importer

import "skep/store"

// Count reads a table and an index.
func Count(s *store.Snapshot) (tasks int) {
	for service := range s.Services.All() {
		for range s.TasksOf(service.GetId()) {
			tasks++
		}
	}
	return tasks
}

// Delete writes in a transaction.
func Delete(tx *store.Tx, id string) error {
	t, _ := tx.Tasks.Get(id)
	return tx.Delete(t)
}

// Version reaches the types of the store's own fields.
func Version(s *store.Store) uint64 { return s.Read().Version() }
