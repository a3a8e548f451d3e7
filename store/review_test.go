package store_test

import (
	"errors"
	"slices"
	"testing"

	"skep/store"
)

func TestReviewsRunInnermostFirstAndCanRefuse(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	refusal := errors.New("refused")
	var seen []string
	ctx := store.WithReview(t.Context(), func(_ *store.Store, tx *store.Tx, changes []store.Change) error {
		seen = append(seen, "outer "+changes[0].ID())
		return tx.Create(service("record", "record"))
	})
	ctx = store.WithReview(ctx, func(_ *store.Store, _ *store.Tx, changes []store.Change) error {
		seen = append(seen, "inner "+changes[0].ID())
		if changes[0].ID() == "bad" {
			return refusal
		}
		return nil
	})
	if err := s.Update(ctx, create(service("bad", "bad"))); !errors.Is(err, refusal) {
		t.Fatalf("got %v, want the review's error", err)
	}
	must(t, s.Update(ctx, create()))
	must(t, s.Update(ctx, create(service("good", "good"))))
	if want := []string{"inner bad", "inner good", "outer good"}; !slices.Equal(seen, want) {
		t.Errorf("reviews saw %q, want %q", seen, want)
	}
	for id, want := range map[string]bool{"bad": false, "good": true, "record": true} {
		if _, stored := s.Read().Services.Get(id); stored != want {
			t.Errorf("%s is stored: %t", id, stored)
		}
	}
}
