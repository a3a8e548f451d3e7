package plan_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/volumes/claims"
	"skep/store"
)

func TestNodeThatIsDownOffersItsComposeImagesOnlyForAFirstMove(t *testing.T) {
	t.Parallel()
	for _, hasHadData := range []bool{false, true} {
		f := stacktest.New(t, 1)
		if hasHadData {
			f.MustApply(imageDB(withFolder(skep.NodePath_LOCAL_FOLDER, skep.NodePath_LOCAL_FOLDER)))
		}
		report := &skep.VolumeReport{ComposePredecessors: []*skep.ComposePredecessor{
			{Project: "app", Service: "db", Tag: "db:1", Digests: []string{"old"}},
		}}
		if err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
			if err := (claims.Request{NodeID: "n0"}).Record(tx, report); err != nil {
				return err
			}
			n, _ := tx.Nodes.Get("n0")
			n = proto.CloneOf(n)
			n.Status = &api.NodeStatus{State: api.NodeStatus_DOWN}
			return tx.Update(n)
		}); err != nil {
			t.Fatal(err)
		}
		s := f.Store.Read()
		found := claims.NewIndex(s).ComposePredecessors(s, "app")
		if len(found) != 1 || (len(found[0].Digests) == 0) != hasHadData {
			t.Errorf("has had data: %v; got %v", hasHadData, found)
		}
	}
}
