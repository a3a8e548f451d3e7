package controlapi_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/network/firewall"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

func TestReadmitNode(t *testing.T) {
	t.Parallel()
	s := newStore(t, `
		cluster id: "c" spec { annotations { name: "default" } }
		node    id: "gone" status { state: DOWN }
		node    id: "n" status { state: DOWN addr: "10.0.0.2" } description { engine { plugins { type: "Network" name: "overlay" } } }`)
	server := newServer(s)
	tombstone, err := model.NewRemovedNode("n", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Update(t.Context(), func(tx *store.Tx) error { return collection.Put(tx, tombstone) }); err != nil {
		t.Fatal(err)
	}
	if addresses := firewall.MembersOf(s.Read()).Addresses; len(addresses) > 0 {
		t.Errorf("the firewall admits %q", addresses)
	}
	for _, want := range []bool{true, false} {
		r, err := server.Maintenance().ReadmitNode(t.Context(), &skep.ReadmitNodeRequest{NodeId: "n"})
		if _, _, removed := rpc.NewMembers(s, "c").Node("n"); err != nil || r.Readmitted != want || removed {
			t.Errorf("got %v, %v; the node is refused: %t", r, err, removed)
		}
	}
	if addresses := firewall.MembersOf(s.Read()).Addresses; len(addresses) != 1 {
		t.Errorf("the firewall admits %q", addresses)
	}

	// A node that this swarm has removed stays removed.
	if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "gone"}); err != nil {
		t.Fatal(err)
	}
	_, err = server.Maintenance().ReadmitNode(t.Context(), &skep.ReadmitNodeRequest{NodeId: "gone"})
	if _, _, removed := rpc.NewMembers(s, "c").Node("gone"); model.KindOf(err) != model.NotFound || !removed {
		t.Errorf("got %v; the node is refused: %t", err, removed)
	}
}
