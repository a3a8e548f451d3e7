package revision_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/state/revision"
	"skep/model"
	"skep/store"
)

// add stores a revision whose content cannot be compressed.
func add(t *testing.T, s *store.Store, stack, id string, size int) (*skep.StackRevision, *skep.StackContent) {
	t.Helper()
	r, content := &skep.StackRevision{RecordId: id}, &skep.StackContent{Configs: []*api.ConfigSpec{{Data: make([]byte, size)}}}
	_, _ = rand.Read(content.Configs[0].Data)
	if err := revision.Add(t.Context(), s, stack, r, content); err != nil {
		t.Fatal(err)
	}
	return r, content
}

func expectStored(t *testing.T, s *store.Store, first, last uint64, pieces int) {
	t.Helper()
	list := revision.List(s.Read(), "app")
	got := len(slices.Collect(s.Read().ResourcesOf(state.StackContentKind)))
	if list[0].Number != first || revision.Newest(list).Number != last || got != pieces {
		t.Fatalf("got %v with %d pieces, want %d to %d with %d", list, got, first, last, pieces)
	}
}

func TestOldRevisionsGoByNumberAndSize(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{Freeze: true})
	for i := range 12 {
		add(t, s, "app", fmt.Sprint(i), 10)
	}
	expectStored(t, s, 3, 12, 10)
	for _, id := range []string{"a", "b", "c"} {
		r, want := add(t, s, "app", id, 6<<20)
		if got, err := revision.Content(s.Read(), "app", r); err != nil || !proto.Equal(got, want) {
			t.Fatalf("revision %d has other content: %v", r.Number, err)
		}
	}
	expectStored(t, s, 14, 15, 14)
	r, _ := add(t, s, "app", "large", 9<<20)
	if _, err := revision.Content(s.Read(), "app", r); model.KindOf(err) != model.Precondition || !strings.Contains(err.Error(), "8 MiB") {
		t.Errorf("got %v", err)
	}
	expectStored(t, s, 14, 16, 14)

	add(t, s, "App", "other", 10)
	if err := revision.Remove(t.Context(), s, "app"); err != nil {
		t.Fatal(err)
	}
	if left := revision.Stacks(s.Read()); !slices.Equal(left, []string{"App"}) || len(slices.Collect(s.Read().Resources.All())) != 2 {
		t.Errorf("more than the other stack is left: %v", left)
	}
}

func TestInterruptedRevisionIsReportedAndReplaced(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{Freeze: true})
	r, _ := add(t, s, "app", "a", 2<<20)
	if err := s.Update(t.Context(), func(tx *store.Tx) error {
		return tx.Remove(store.KindResource, state.StackPieceID("app", 1, 2))
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := revision.Content(s.Read(), "app", r); model.KindOf(err) != model.Precondition {
		t.Errorf("got %v", err)
	}
	add(t, s, "app", "a", 10)
	expectStored(t, s, 1, 1, 1)
}
