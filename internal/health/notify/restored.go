package notify

import (
	"context"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// RemoveForDrill removes the receivers of a restored swarm. Its messages would be taken for the original's, and its
// heartbeats would hide that the original is down.
func RemoveForDrill(ctx context.Context, st *store.Store) error {
	return editEach(ctx, st, func(tx *store.Tx, r *skep.StoredReceiver) error {
		return tx.Remove(store.KindResource, state.ReceiverID(r.Receiver.GetName()))
	})
}

// MarkRestored has the messages of a restored swarm say so, until its backups are resumed or the receiver is added again.
func MarkRestored(ctx context.Context, st *store.Store) error {
	return editEach(ctx, st, func(tx *store.Tx, r *skep.StoredReceiver) error {
		r.Restored = true
		return collection.Receivers().Put(tx, r)
	})
}

func editEach(ctx context.Context, st *store.Store, edit func(*store.Tx, *skep.StoredReceiver) error) error {
	for _, r := range all(st.Read()) {
		if err := st.Update(ctx, func(tx *store.Tx) error { return edit(tx, r) }); err != nil {
			return err
		}
	}
	return nil
}

// withOrigin returns messages as a receiver gets them: marked if they may come from a copy of the swarm.
func withOrigin(s *store.Snapshot, to *skep.StoredReceiver, messages batch) batch {
	plan, _ := collection.BackupPlans().Get(s, state.BackupPlanKind)
	resumed := plan != nil && !plan.GetSchedule().GetSuspended()
	if resumed || !to.Restored {
		return messages
	}
	marked := make(batch, len(messages))
	for i, m := range messages {
		marked[i] = proto.CloneOf(m)
		marked[i].Restored, marked[i].Text = true, "[restored swarm] "+m.Text
	}
	return marked
}
