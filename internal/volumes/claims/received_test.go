package claims_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/state/collection"
	"skep/internal/volumes/claims"
	"skep/store"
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
