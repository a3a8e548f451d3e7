package revision

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// The limits of one stack's history.
const (
	Kept     = 10
	maxBytes = 16 << 20
	// maxContent leaves room for the revision that a rollback needs.
	maxContent = maxBytes / 2
	pieceBytes = 1 << 20
)

// Stacks returns the sorted names of the stacks that have revisions.
func Stacks(s *store.Snapshot) []string {
	var names []string
	for _, history := range collection.StackHistories().All(s) {
		names = append(names, history.GetStack())
	}
	slices.Sort(names)
	return names
}

// List returns the revisions of a stack, oldest first. It leaves out those that are kept only for a backup, so that no
// default reaches back to them. The caller may modify them.
func List(s *store.Snapshot, stack string) []*skep.StackRevision {
	return slices.DeleteFunc(All(s, stack), (*skep.StackRevision).GetKeptForBackup)
}

// All is like [List], and includes the revisions that are kept only for a backup.
func All(s *store.Snapshot, stack string) []*skep.StackRevision {
	history, _ := collection.StackHistories().Get(s, state.StackHistoryID(stack))
	markRollbackWithData(s, stack, history.GetRevisions())
	return history.GetRevisions()
}

// markRollbackWithData sets WithData in the revision of the stack's latest rollback with data. The next write of the list
// stores that. Release 0.11.0 has only the record of the rollback.
func markRollbackWithData(s *store.Snapshot, stack string, list []*skep.StackRevision) {
	b, exists := collection.DataRollbacks().Get(s, state.DataRollbackID(stack))
	for _, r := range list {
		if exists && r.RecordId == b.Id {
			r.WithData = true
		}
	}
}

// Newest returns the last revision of a list, or nil.
func Newest(list []*skep.StackRevision) *skep.StackRevision {
	if len(list) == 0 {
		return nil
	}
	return list[len(list)-1]
}

// Undone returns the failed revision that the newest one of a list has rolled back, or nil. It is also nil once the user has
// recovered from the failure, with the data or after a failed rollback.
func Undone(list []*skep.StackRevision) *skep.StackRevision {
	newest := Newest(list)
	if !newest.GetRollback() {
		return nil
	}
	previous := Newest(list[:len(list)-1])
	if previous.GetOutcome() != skep.StackRevision_FAILED {
		return nil
	}
	isRecovery := newest.WithData || previous.Rollback
	if isRecovery && newest.Outcome == skep.StackRevision_SUCCEEDED {
		return nil
	}
	return previous
}

// RolledBackSince reports whether svc has rolled back by itself, and its stack, which may be "", has had no revision since.
func RolledBackSince(s *store.Snapshot, stack string, svc *api.Service) bool {
	update := svc.GetUpdateStatus()
	return state.RolledBackByItself(update) && !Newest(List(s, stack)).GetTime().AsTime().After(update.GetStartedAt().AsTime())
}

// Content returns the content of a revision, or a Precondition error if it was not kept.
func Content(s *store.Snapshot, stack string, r *skep.StackRevision) (*skep.StackContent, error) {
	if r.GetSize() == 0 {
		return nil, model.Errorf(model.Precondition,
			"the content of revision %d was not kept: it exceeds %d MiB when compressed; deploy its files instead",
			r.GetNumber(), maxContent>>20)
	}
	var pieces []io.Reader
	for _, id := range pieceIDs(stack, r) {
		piece, _ := s.Resources.Get(id)
		pieces = append(pieces, bytes.NewReader(state.StackPieceOf(piece)))
	}
	content, err := decompress(io.MultiReader(pieces...))
	if err != nil {
		return nil, model.Errorf(model.Precondition,
			"the content of revision %d is incomplete, because its deployment was interrupted; choose another",
			r.GetNumber())
	}
	return content, nil
}

func pieceIDs(stack string, r *skep.StackRevision) []string {
	ids := make([]string, (r.GetSize()+pieceBytes-1)/pieceBytes)
	for i := range ids {
		ids[i] = state.StackPieceID(stack, r.GetNumber(), i)
	}
	return ids
}

// Add stores r as a stack's newest revision, sets its number and size, and drops the revisions beyond
// the limits. It replaces a revision with the same record ID, which an interrupted call has left.
func Add(ctx context.Context, to *store.Store, stack string, r *skep.StackRevision, content *skep.StackContent) error {
	data, err := compress(content)
	if err != nil {
		return err
	}
	if len(data) > maxContent {
		data = nil
	}
	r.Size = uint64(len(data))
	pieces := slices.Collect(slices.Chunk(data, pieceBytes))
	err = to.Update(ctx, func(tx *store.Tx) error {
		list := All(tx.Snapshot, stack)
		r.Number = Newest(list).GetNumber() + 1
		var replaced []*skep.StackRevision
		if last := Newest(list); last != nil && last.RecordId == r.RecordId {
			r.Number, replaced, list = last.Number, append(replaced, last), list[:len(list)-1]
		}
		kept, dropped := applyLimits(append(list, r), r.Time.AsTime())
		if err := removeContent(tx, stack, slices.Concat(replaced, dropped)); err != nil {
			return err
		}
		return writeList(tx, stack, kept)
	})
	for i, id := range pieceIDs(stack, r) {
		if err != nil {
			break
		}
		err = to.Update(ctx, func(tx *store.Tx) error {
			listed := func(other *skep.StackRevision) bool { return other.RecordId == r.RecordId }
			if !slices.ContainsFunc(List(tx.Snapshot, stack), listed) {
				return model.Errorf(model.Conflict, "another command removed stack %.80q meanwhile; deploy again", stack)
			}
			piece, err := state.NewStackPiece(id, pieces[i])
			if err != nil {
				return err
			}
			return collection.Put(tx, piece)
		})
	}
	return err
}

// Replace gives a revision other content, in one transaction. It does nothing if either content exceeds one piece.
func Replace(ctx context.Context, in *store.Store, stack string, number uint64, content *skep.StackContent) error {
	data, err := compress(content)
	if err != nil || len(data) > pieceBytes {
		return err
	}
	return in.Update(ctx, func(tx *store.Tx) error {
		list := All(tx.Snapshot, stack)
		i := slices.IndexFunc(list, func(r *skep.StackRevision) bool { return r.Number == number })
		if i < 0 || list[i].Size > pieceBytes {
			return nil
		}
		list[i].Size = uint64(len(data))
		piece, err := state.NewStackPiece(state.StackPieceID(stack, number, 0), data)
		if err != nil {
			return err
		}
		if err := collection.Put(tx, piece); err != nil {
			return err
		}
		return writeList(tx, stack, list)
	})
}

func compress(content *skep.StackContent) ([]byte, error) {
	data, err := proto.Marshal(content)
	if err != nil {
		return nil, err
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	if _, err := w.Write(data); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return compressed.Bytes(), nil
}

func decompress(compressed io.Reader) (*skep.StackContent, error) {
	reader, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(reader)
	if err != nil {
		return nil, err
	}
	content := &skep.StackContent{}
	return content, proto.Unmarshal(data, content)
}

// SetOutcome records the outcome of a revision. It does nothing if that one is no longer kept.
func SetOutcome(tx *store.Tx, stack string, number uint64, to skep.StackRevision_Outcome) error {
	list := All(tx.Snapshot, stack)
	for _, r := range list {
		if r.Number == number && r.Outcome != to {
			r.Outcome = to
			return writeList(tx, stack, list)
		}
	}
	return nil
}

// Remove deletes all revisions of a stack, or returns a NotFound error if it has none.
func Remove(ctx context.Context, from *store.Store, stack string) error {
	return from.Update(ctx, func(tx *store.Tx) error {
		list := All(tx.Snapshot, stack)
		if len(list) == 0 {
			return model.Errorf(model.NotFound, "stack %.80q has no revisions", stack)
		}
		if err := removeContent(tx, stack, list); err != nil {
			return err
		}
		return tx.Remove(store.KindResource, state.StackHistoryID(stack))
	})
}

func removeContent(tx *store.Tx, stack string, revisions []*skep.StackRevision) error {
	for _, r := range revisions {
		for _, id := range pieceIDs(stack, r) {
			if _, exists := tx.Resources.Get(id); !exists {
				continue
			}
			if err := tx.Remove(store.KindResource, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeList stores the revisions, and with them what the shorter-lived records of restores and rollbacks show.
func writeList(tx *store.Tx, stack string, list []*skep.StackRevision) error {
	markRollbackWithData(tx.Snapshot, stack, list)
	precedesHistory := func(r *skep.DataReturn) bool { return r.At.AsTime().Before(list[0].Time.AsTime()) }
	returns := slices.DeleteFunc(DataReturnsOf(tx.Snapshot, stack), precedesHistory)
	return collection.StackHistories().Put(tx, &skep.StackRevisions{Stack: stack, Revisions: list, DataReturns: returns})
}
