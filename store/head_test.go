package store_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"skep/api"
	"skep/store"
)

// configs returns the IDs of all configs in a state.
func configs(s *store.Snapshot) string {
	var ids []string
	for c := range s.Configs.All() {
		ids = append(ids, c.Id)
	}
	slices.Sort(ids)
	return fmt.Sprint(ids)
}

func TestGatheredBatchCommitsIncrementally(t *testing.T) {
	t.Parallel()
	s, log := held(store.Config{})
	log.busy = true
	for _, id := range []string{"a", "b", "c"} {
		propose(t, s, create(&api.Config{Id: id}))
	}
	log.gather()
	for _, want := range []string{"[a]", "[a b]", "[a b c]"} {
		log.commit(t, s, 1)
		if got := configs(s.Read()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestFailedTransactionKeepsOtherWrites(t *testing.T) {
	t.Parallel()
	s, log := held(store.Config{})
	log.busy = true
	propose(t, s, create(&api.Config{Id: "a"}))
	no := errors.New("no")
	if _, err := s.Propose(func(tx *store.Tx) error {
		must(t, tx.Create(&api.Config{Id: "b"}))
		must(t, tx.Remove(store.KindConfig, "a"))
		return no
	}); !errors.Is(err, no) {
		t.Fatalf("got %v, want the transaction's error", err)
	}
	before := s.Proposed()
	propose(t, s, create(&api.Config{Id: "c"}))
	if got := configs(before); got != "[a]" {
		t.Errorf("the earlier snapshot has %s, want [a]", got)
	}
	log.gather()
	log.commit(t, s, 2)
	if got := configs(s.Read()); got != "[a c]" {
		t.Errorf("final configs = %s, want [a c]", got)
	}
}

func TestReadSeesOnlyCommittedWrites(t *testing.T) {
	t.Parallel()
	s, log := held(store.Config{})
	log.busy = true
	for _, id := range []string{"a", "b"} {
		propose(t, s, create(&api.Config{Id: id, Spec: named(id)}))
	}
	log.gather()
	propose(t, s, func(tx *store.Tx) error {
		must(t, tx.Remove(store.KindConfig, "a"))
		return tx.Create(&api.Config{Id: "c", Spec: named("a")}) // reuse the name
	})
	log.commit(t, s, 2)
	read := s.Read()
	holder, _ := read.Configs.Named("a")
	if got := configs(read); got != "[a b]" || holder.GetId() != "a" || read.Version() != 2 {
		t.Errorf("got version %d with %s, where %q is called a; want 2 with [a b] and a", read.Version(), got, holder.GetId())
	}
	log.gather()
	log.commit(t, s, 1)
	if got := configs(s.Read()); got != "[b c]" || configs(read) != "[a b]" {
		t.Errorf("got %s, and %s in the earlier snapshot; want [b c] and [a b]", got, configs(read))
	}
}

func named(name string) *api.ConfigSpec {
	return &api.ConfigSpec{Annotations: &api.Annotations{Name: name}}
}
