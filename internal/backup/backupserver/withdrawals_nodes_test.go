package backupserver_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/backup/restic"
	"skep/internal/data/claims"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

// removeMachine removes the engine with an ID, and its swarmd.
func (f *fixture) removeMachine(id string) {
	f.Do(func(tx *store.Tx) error {
		return errors.Join(tx.Remove(store.KindNode, id), tx.Remove(store.KindNode, id+"d"))
	})
}

// expectRefused checks which of its listed nodes a swarm refuses.
func (f *fixture) expectRefused(restored *store.Store, want ...string) {
	f.t.Helper()
	var got []string
	for n := range restored.Read().Nodes.All() {
		if _, _, removed := rpc.NewMembers(restored, "swarm").Node(n.Id); removed && model.NodeLost(n) {
			got = append(got, n.Id)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		f.t.Errorf("the swarm refuses %q, want %q", got, want)
	}
}

func TestRestoreRefusesRemovedNodes(t *testing.T) {
	t.Parallel()
	withAccess(t, "and keeps their claims", func(f *fixture, _ *store.Snapshot) {
		f.Deploy("wiki b pages")
		f.hurried.Store(true)
		saved := f.backUpState()
		f.removeMachine("b")
		f.pass(promised)
		restored := f.expectWithdrawn(saved, "node b is refused")
		f.expectRefused(restored, "b", "bd")
		if !slices.ContainsFunc(claims.List(restored.Read()), func(c *skep.VolumeClaim) bool { return c.NodeId == "b" }) {
			f.t.Error("the claim is gone")
		}
	})
	withAccess(t, "but not the machine of the restored manager", func(f *fixture, saved *store.Snapshot) {
		for _, id := range []string{"a", "b", "c"} {
			f.removeMachine(id)
		}
		f.pass(promised)
		restored := store.NewFork(saved, store.Config{})
		_, err := f.source().Apply(f.t.Context(), restored, saved.Version(), "ad", "b")
		f.must(err)
		f.expectRefused(restored, "c", "cd")
	})
	withAccess(t, "but none for a damaged record", func(f *fixture, saved *store.Snapshot) {
		f.removeMachine("b")
		f.pass(promised)
		source, restored := f.source(), store.NewFork(saved, store.Config{})
		source.Dump = func(context.Context, string, string, io.Writer) error { return restic.ErrDamaged }
		_, err := source.Apply(f.t.Context(), restored, saved.Version())
		f.must(err)
		f.expectRefused(restored)
	})
	withAccess(t, "also after a second restore", func(f *fixture, saved *store.Snapshot) {
		f.removeMachine("b")
		f.pass(promised)
		f.resign()
		recovered := f.recoverFrom(f.expectWithdrawn(saved, "node b"))
		defer recovered.resign()
		recovered.remove("ann")
		f.pass(promised)
		f.expectWithdrawn(saved, annRemoved, "node b")
	})
	withAccess(t, "that a leader of 0.13.0 has removed", func(f *fixture, saved *store.Snapshot) {
		f.resign()
		f.removeMachine("b")
		plan := coverage.Plan(f.Store.Read())
		plan.Withdrawals.Credentials = map[uint64]int64{}
		f.Do(func(tx *store.Tx) error { return collection.BackupPlans().Put(tx, plan) })
		f.lead()
		f.pass(promised)
		f.expectWithdrawn(saved, "node b")
	})
}
