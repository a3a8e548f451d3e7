package revision_test

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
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

func TestRevisionStaysWithItsBackup(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		// backups has a letter for each of the first revisions: o for a backup of its own data, and d for one in doubt.
		backups string
		later   time.Duration
		size    int
		want    []uint64
	}{
		"within 30 days":        {backups: "o", later: 30 * day, want: []uint64{1}},
		"after 30 days":         {backups: "o", later: 30*day + time.Second},
		"the last three":        {backups: "o-ooo", want: []uint64{3, 4, 5}},
		"and one with own data": {backups: "oodddd", want: []uint64{2, 4, 5, 6}},
		"at the limit in bytes": {backups: "ooo", size: 1400 << 10, want: []uint64{3}},
	} {
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
		s := store.NewLocal(store.Config{Freeze: true, Now: func() time.Time { return now }})
		content := &skep.StackContent{Configs: []*api.ConfigSpec{{Data: make([]byte, c.size)}}}
		_, _ = rand.Read(content.Configs[0].Data)
		for i := range len(c.backups) + revision.Kept {
			if i == len(c.backups)+revision.Kept-1 {
				now = now.Add(c.later)
			}
			r := &skep.StackRevision{RecordId: fmt.Sprint(i), Time: timestamppb.New(now)}
			err := revision.Add(t.Context(), s, "app", r, content)
			if err == nil && i < len(c.backups) && c.backups[i] != '-' {
				err = s.Update(t.Context(), func(tx *store.Tx) error {
					return revision.NoteUpdateBackup(tx, &skep.UpdateBackup{Stack: "app", Revision: r.Number}, c.backups[i] == 'o')
				})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		var got []uint64
		for _, r := range revision.All(s.Read(), "app") {
			if _, err := revision.Content(s.Read(), "app", r); err == nil && r.KeptForBackup {
				got = append(got, r.Number)
			}
		}
		if recent := revision.List(s.Read(), "app"); !slices.Equal(got, c.want) || len(recent) != revision.Kept {
			t.Errorf("%s: keeps %v and %d recent ones, want %v", name, got, len(recent), c.want)
		}
	}
}

func TestARecoveryIsNoUndoneDeploy(t *testing.T) {
	t.Parallel()
	const succeeded, failed = skep.StackRevision_SUCCEEDED, skep.StackRevision_FAILED
	update, undo := &skep.StackRevision{Outcome: failed}, &skep.StackRevision{Outcome: failed, Rollback: true}
	for name, c := range map[string]struct{ previous, newest, want *skep.StackRevision }{
		"an undo":                     {update, &skep.StackRevision{Outcome: succeeded, Rollback: true}, update},
		"with the data":               {update, &skep.StackRevision{Outcome: succeeded, Rollback: true, WithData: true}, nil},
		"forward after a failed undo": {undo, &skep.StackRevision{Outcome: succeeded, Rollback: true}, nil},
		"the recovery fails":          {undo, &skep.StackRevision{Outcome: failed, Rollback: true, WithData: true}, undo},
	} {
		if got := revision.Undone([]*skep.StackRevision{c.previous, c.newest}); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
