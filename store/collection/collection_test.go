package collection_test

import (
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func TestCollection(t *testing.T) {
	t.Parallel()
	users := collection.Users()
	err := store.NewLocal(store.Config{}).Update(t.Context(), func(tx *store.Tx) error {
		// A user's resource with the payload type of the collection.
		foreign, _ := state.UserResource(&skep.User{Id: "foreign", Name: "mallory"})
		foreign.Kind = "theirs"
		unreadable := &api.Resource{Id: "unreadable", Kind: state.UserKind, Annotations: &api.Annotations{Name: "x"}}
		for _, r := range []*api.Resource{foreign, unreadable} {
			if err := tx.Create(r); err != nil {
				return err
			}
		}
		for _, u := range []*skep.User{{Id: "1", Name: "old"}, {Id: "2", Name: "ann"}, {Id: "1", Name: "bob"}} {
			if err := users.Put(tx, u); err != nil {
				return err
			}
		}
		if _, ok := tx.Extensions.Named(state.UserKind); !ok {
			t.Error("the kind is not registered")
		}
		if got := users.SortedBy(tx.Snapshot, (*skep.User).GetName); len(got) != 2 || got[0].Name != "ann" || got[1].Name != "bob" {
			t.Errorf("got %v, want ann and bob", got)
		}
		if users.Put(tx, &skep.User{Id: "3", Name: "\xff"}) == nil {
			t.Error("stored text that is not UTF-8")
		}
		for id, want := range map[string]bool{"1": true, "foreign": false, "missing": false} {
			if _, found := users.Get(tx.Snapshot, id); found != want {
				t.Errorf("Get(%s) found a user: %t", id, found)
			}
			if existed, err := users.Remove(tx, id); existed != want || err != nil {
				t.Errorf("Remove(%s) = %t, %v", id, existed, err)
			}
		}
		if got := users.All(tx.Snapshot); len(got) != 1 {
			t.Errorf("got %v after the removal, want ann", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
