package claims_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/data/claims"
	"skep/store"
	"skep/store/collection"
)

func TestACopyCountsBeforeItsNodeHasReportedIt(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	move := &skep.VolumeMove{
		Id: "first", From: &skep.MoveEndpoint{NodeId: "a"}, To: &skep.MoveEndpoint{NodeId: "b"},
		Volumes: []*skep.MovedVolume{{Name: "/blog/posts", ReadOnly: true}},
	}
	for _, switched := range []bool{false, true} {
		if switched {
			move.MovedAt = timestamppb.Now()
		}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return collection.VolumeMoves().Put(tx, move) }); err != nil {
			t.Fatal(err)
		}
		now := s.Read()
		x := claims.NewIndex(now)
		if got := x.HasReceived(now, "b", "/blog/posts"); got != switched {
			t.Errorf("switched: %t, but received: %t", switched, got)
		}
		if x.HasReceived(now, "a", "/blog/posts") || x.HasReceived(now, "b", "/blog/pages") {
			t.Error("the source or another path counts as received")
		}
	}
}

func TestACopyIncludesItsPartsAndOutlastsLaterMoves(t *testing.T) {
	t.Parallel()
	move := func(id, folder string) func(*store.Tx) error {
		return func(tx *store.Tx) error {
			return collection.VolumeMoves().Put(tx, &skep.VolumeMove{
				Id: id, From: &skep.MoveEndpoint{NodeId: "a"}, To: &skep.MoveEndpoint{NodeId: "b"},
				Volumes: []*skep.MovedVolume{{Name: folder, ReadOnly: true}}, MovedAt: timestamppb.Now(),
			})
		}
	}
	report := func(tx *store.Tx) error {
		record := &skep.ReportedVolume{Name: "copy /blog/posts", Record: &skep.VolumeRecord{Marks: []*skep.VolumeMark{{Generation: 1}}}}
		return collection.Inventories().Put(tx, &skep.NodeInventory{NodeId: "b", Report: &skep.VolumeReport{MoveRecords: []*skep.ReportedVolume{record}}})
	}
	for name, first := range map[string]func(*store.Tx) error{"stored": move("first", "/blog/posts"), "reported": report} {
		s := store.NewLocal(store.Config{})
		for _, write := range []func(*store.Tx) error{first, move("second", "/shop/site")} {
			if err := s.Update(t.Context(), write); err != nil {
				t.Fatal(err)
			}
		}
		now := s.Read()
		for folder, want := range map[string]bool{"/blog/posts": true, "/blog/posts/2026": true, "/blog/posts2": false, "/blog": false} {
			if got := claims.NewIndex(now).HasReceived(now, "b", folder); got != want {
				t.Errorf("%s, %s: got %t, want %t", name, folder, got, want)
			}
		}
	}
}
