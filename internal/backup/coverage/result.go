package coverage

import (
	"cmp"
	"strings"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// Result returns what is stored about the backups of some data. It is never nil. Its error lacks what a backup
// command has printed, which [FullError] has.
func Result(s *store.Snapshot, dataID string) *skep.DataBackup {
	b := storedResult(s, dataID)
	b.Error = state.WithoutCommandMessages(b.Error)
	if !proto.Equal(b.Context.GetSavedAt(), b.SavedAt) { // it describes another backup
		b.Context = nil
	}
	return b
}

// FullError returns why the last attempt to save some data failed, in a form that only admins may see.
func FullError(s *store.Snapshot, dataID string) string { return storedResult(s, dataID).Error }

// storedResult gives an output the result that release 0.4.0 has stored under the data that it covers.
func storedResult(s *store.Snapshot, id string) *skep.DataBackup {
	stored, exists := collection.DataBackups().Get(s, state.DataBackupID(id))
	switch covered, isOutput := strings.CutSuffix(id, outputSuffix); {
	case isOutput && !exists:
		earlier, _ := collection.DataBackups().Get(s, state.DataBackupID(covered))
		if earlier.GetMethod() == skep.BackupMethod_BACKUP_METHOD_OUTPUT {
			earlier.Id = id
			return earlier
		}
	case !isOutput && stored.GetMethod() == skep.BackupMethod_BACKUP_METHOD_OUTPUT:
		return &skep.DataBackup{Id: id}
	}
	return cmp.Or(stored, &skep.DataBackup{Id: id})
}
