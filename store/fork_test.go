package store_test

import (
	"testing"

	"skep/api"
	"skep/store"
)

func TestForkLeavesItsOriginAlone(t *testing.T) {
	t.Parallel()
	origin := store.NewLocal(store.Config{Freeze: true})
	create := func(s *store.Store, id string) {
		t.Helper()
		config := &api.Config{Id: id, Spec: &api.ConfigSpec{Annotations: &api.Annotations{Name: id}}}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(config) }); err != nil {
			t.Fatal(err)
		}
	}
	create(origin, "shared")
	from := origin.Read()
	fork := store.NewFork(from, store.Config{})
	create(fork, "forked")
	create(origin, "later")
	if err := fork.Update(t.Context(), func(tx *store.Tx) error { return tx.Remove(store.KindConfig, "shared") }); err != nil {
		t.Fatal(err)
	}
	forked, ok := fork.Read().Configs.Named("forked")
	if !ok || fork.Read().Configs.Len() != 1 || forked.GetMeta().GetVersion().GetIndex() <= from.Version() {
		t.Errorf("the fork has %d configs and %v, want only its own at a later version", fork.Read().Configs.Len(), forked)
	}
	if _, leaked := origin.Read().Configs.Named("forked"); leaked || origin.Read().Configs.Len() != 2 || from.Configs.Len() != 1 {
		t.Error("a write to the fork changed its origin")
	}
}
