package directstop

import (
	"context"

	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// NoteRestore prepares a restored state for the direct stops that it has forgotten. An agent reports such a stop as an
// ordinary exit, after which a restart policy may leave the service down. So each task that may have had one counts as
// disconnected until its node is back, and is replaced if it has exited by then.
func NoteRestore(ctx context.Context, in *store.Store) error {
	s := in.Read()
	for t := range s.Tasks.All() {
		if !isPossible(s, t) || !model.Wanted(t.GetDesiredState()) {
			continue
		}
		err := in.Update(ctx, func(tx *store.Tx) error {
			marked := model.Shallow(t)
			state.SetDisconnected(marked, true, tx.Now())
			return tx.Update(marked)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
